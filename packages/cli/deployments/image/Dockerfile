# All nodes must run the same Node.js, which could otherwise change with each build: see "Upgrade Node.js" in the docs.
ARG NODE_VERSION=26.15.1

# The whole project. Operators run `{{npx}} decoraft` in this stage, because some commands need the sources.
FROM node:${NODE_VERSION}-slim AS build
#pnpm RUN npm install --global pnpm@12
WORKDIR /app
# Before the installation, because package.json names the tarball of Decoraft.
COPY . .
#npm RUN npm ci
#pnpm RUN pnpm install --frozen-lockfile
# Fails for stale generated files too. Run `{{npx}} decoraft release` before the build, and commit its files.
RUN {{npx}} decoraft release --check
RUN {{npx}} tsc --noEmit false --rootDir src --outDir dist
#web RUN {{npx}} vite build

FROM build AS pruned
#npm RUN npm prune --omit=dev
#pnpm RUN pnpm prune --prod

FROM node:${NODE_VERSION}-slim
WORKDIR /app
COPY --from=pruned /app/package.json ./
COPY --from=pruned /app/node_modules node_modules
COPY --from=pruned /app/dist dist
RUN install -d -o node -g node /data
USER 1000:1000
ENV NODE_ENV=production
# Keeps the node from taking the name of its container for that of its host.
ENV container=docker
# A subdirectory, because the root of a volume may belong to another user and contain lost+found.
ENV DECORAFT_DATA=/data/decoraft
VOLUME /data
EXPOSE 2100
#web # The page, the login, and the WebSocket of the page.
#web EXPOSE 3000
# Without npm or a shell in between, so that the node receives SIGTERM.
# The flag makes garbage collections rarer: see "The young generation" in the docs. NODE_OPTIONS does not accept it.
CMD ["node", "--min-semi-space-size=32", "dist/node.js"]
