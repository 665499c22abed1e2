// Sends the values of received.ts through Java's standard client, and checks what comes back. The client has its
// default settings, so it offers HTTP/2 with each request.
import module java.net.http;

import com.fasterxml.jackson.annotation.JsonFormat;
import com.fasterxml.jackson.annotation.JsonSubTypes;
import com.fasterxml.jackson.annotation.JsonTypeInfo;
import tools.jackson.core.StreamReadConstraints;
import tools.jackson.core.json.JsonFactory;
import tools.jackson.databind.json.JsonMapper;

@JsonTypeInfo(use = JsonTypeInfo.Id.NAME, property = "kind")
@JsonSubTypes({
  @JsonSubTypes.Type(value = Circle.class, name = "circle"),
  @JsonSubTypes.Type(value = Stamp.class, name = "stamp")
})
sealed interface Shape {}

record Circle(double radius) implements Shape {}

record Stamp(Instant at) implements Shape {}

@JsonFormat(shape = JsonFormat.Shape.ARRAY)
record Sum(String tag, double number, BigInteger bigint) {}

@JsonFormat(shape = JsonFormat.Shape.ARRAY)
record Pair(String key, Instant value) {}

record All(
    List<Double> numbers,
    List<BigInteger> bigints,
    List<Instant> dates,
    List<ByteBuffer> bytes,
    List<String> texts,
    List<Boolean> flags,
    List<Double> gaps,
    List<Integer> levels,
    List<Double> rates,
    List<Object> limits,
    List<Shape> shapes,
    Map<String, String> patch,
    Sum tuple,
    List<Pair> map,
    List<Double> set,
    Map<String, Double> record,
    Object anything) {}

record Scalars(double number, BigInteger bigint, Instant date, ByteBuffer bytes, String text) {}

record Thrown(String code, List<Double> data) {}

record Problem(int status, String code, Thrown data) {}

final HttpClient client = HttpClient.newHttpClient();
final StreamReadConstraints longNumbers = StreamReadConstraints.builder().maxNumberLength(2400).build();
final JsonMapper json =
    JsonMapper.builder(JsonFactory.builder().streamReadConstraints(longNumbers).build())
        .withConfigOverride(
            BigInteger.class, type -> type.setFormat(JsonFormat.Value.forShape(JsonFormat.Shape.STRING)))
        .build();
String base;

void main(String[] arguments) throws Exception {
  base = arguments[0] + "/api/mirror/" + encode(arguments[1]) + "/";
  var numbers =
      List.of(Double.MAX_VALUE, -Double.MAX_VALUE, Double.MIN_VALUE, 0x1p53 - 1, 0x1p60, 1e21, 123456789.0, 0.1, -0.0);
  var bigints =
      List.of(
          BigInteger.valueOf((1L << 53) + 1),
          BigInteger.valueOf(Long.MIN_VALUE),
          BigInteger.TEN.pow(2400).subtract(BigInteger.ONE));
  var last = Instant.parse("9999-12-31T23:59:59.999Z");
  var dates = List.of(Instant.parse("0001-01-01T00:00:00Z"), last, Instant.ofEpochMilli(-1));
  var everyByte = new byte[256];
  for (int at = 0; at < everyByte.length; at++) everyByte[at] = (byte) at;
  var blobs = Stream.of(everyByte, new byte[0], Base64.getDecoder().decode("null")).map(ByteBuffer::wrap).toList();
  var texts = List.of("", "null", "\"\\\0\n\u2028 +&=%ä😀\udbff\udfff");
  var patch = new HashMap<String, String>();
  patch.put("cleared", null);
  patch.put("required", null);
  var values =
      new All(
          numbers,
          bigints,
          dates,
          blobs,
          texts,
          List.of(true, false),
          Arrays.asList(null, 0.0),
          List.of(-1, 16777217),
          List.of(0.1, 16777217.0),
          List.of("none", 123456789),
          List.of(new Circle(123456789), new Stamp(last)),
          patch,
          new Sum("sum", 0x1p60, bigints.getFirst()),
          List.of(new Pair("20300101", last)),
          List.of(Double.MIN_VALUE, 123456789.0),
          Map.of("", 0x1p60),
          Map.of("list", Arrays.asList(null, 0x1p60, "text")));

  check(get("kept", All.class), null);
  var subscription = request("onKept").header("accept", "text/event-stream").build();
  try (var lines = client.send(subscription, HttpResponse.BodyHandlers.ofLines()).body()) {
    check(post("keep", Map.of("values", values), All.class), values);
    var data = lines.filter(line -> line.startsWith("data: ")).findFirst().orElseThrow();
    check(List.of(json.readValue(data.substring("data: ".length()), Double[].class)), numbers);
  }
  check(get("kept", All.class), values);

  // Unlike Go and Python, Java has all the dates of JavaScript.
  var farDates = List.of(Instant.ofEpochMilli(-8_640_000_000_000_000L), Instant.ofEpochMilli(8_640_000_000_000_000L), last);
  for (int at = 0; at < texts.size(); at++) {
    var sent = new Scalars(0.1, bigints.get(at), farDates.get(at), blobs.get(at), texts.get(at));
    var base64 = Base64.getEncoder().encodeToString(sent.bytes().array());
    var query =
        "echo?number=0.1&bigint=%s&date=%s&bytes=%s&text=%s"
            .formatted(sent.bigint(), encode(sent.date()), encode(base64), encode(sent.text()));
    check(get(query, Scalars.class), sent);
  }

  var unbounded = new ArrayList<>(numbers);
  unbounded.addAll(List.of(0.0, Double.POSITIVE_INFINITY, Double.NEGATIVE_INFINITY));
  for (var number : unbounded) check(get("maybe?number=" + encode(number), Double.class), number);
  check(get("maybe", Double.class), null);

  var problem = post("refuse", Map.of("numbers", unbounded), Problem.class);
  check(problem, new Problem(409, "CommandRejected", new Thrown("Refused", unbounded)));
}

/** Unlike `==`, `equals` of a `Double` tells zero from negative zero. */
void check(Object received, Object sent) {
  if (!Objects.equals(received, sent)) throw new AssertionError("sent " + sent + ", but received " + received);
}

String encode(Object value) {
  return URLEncoder.encode(value.toString(), StandardCharsets.UTF_8).replace("+", "%20");
}

HttpRequest.Builder request(String path) {
  return HttpRequest.newBuilder(URI.create(base + path));
}

<T> T get(String path, Class<T> type) throws Exception {
  return send(request(path), type);
}

<T> T post(String path, Object body, Class<T> type) throws Exception {
  var publisher = HttpRequest.BodyPublishers.ofString(json.writeValueAsString(body));
  return send(request(path).header("content-type", "application/json").POST(publisher), type);
}

<T> T send(HttpRequest.Builder request, Class<T> type) throws Exception {
  var response = client.send(request.build(), HttpResponse.BodyHandlers.ofString());
  if (response.statusCode() != 200 && type != Problem.class) throw new AssertionError(response.body());
  return json.readValue(response.body(), type);
}
