<!-- Java has an HTTP client, but no parser for JSON. Maven downloads Jackson. -->
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>decoraft</groupId>
  <artifactId>http-values</artifactId>
  <version>1</version>
  <dependencies>
    <dependency>
      <groupId>tools.jackson.core</groupId>
      <artifactId>jackson-databind</artifactId>
      <version>3.3.0</version>
    </dependency>
  </dependencies>
</project>
