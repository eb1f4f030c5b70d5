// The process of the service: its start, its HTTP server, its limits, and what it does with an error.
// Nothing catches what `handleError` throws, so Node.js prints that error and exits.
const fs = require("node:fs");
const http = require("node:http");
const settings = require("./settings.js");
const { Shop } = require("./routes.js");

const { BUG, now, sleep, witness } = settings;
const PID_FILE = "/state/shop.pid";
const RATE_WINDOW_SECONDS = 10;
const WATCHDOG_SECONDS = 22;

function makeProgrammingError(error) {
  witness();
  const latencies = [];
  if (BUG === "type-error-in-handler") {
    console.error("the store has failed:", error.response.status);
  } else if (BUG === "division-by-zero-in-handler") {
    console.error("mean latency since the error:", process.hrtime.bigint() / BigInt(latencies.length));
  } else if (BUG === "assertion-in-handler") {
    require("node:assert").ok(latencies.length, "a call has ended without a measurement");
  } else {
    logger.warn(error);
  }
}

class Service {
  shop = new Shop();
  inFlight = 0;
  leaked = 0;
  windowBegan = 0;
  windowRequests = 0;
  failedAt = null;

  async start() {
    while (true) {
      try {
        return await this.shop.start();
      } catch (error) {
        this.handleError(error);
        await sleep(1);
      }
    }
  }

  handleError(error) {
    this.failedAt = now();
    if (BUG.endsWith("-in-handler")) makeProgrammingError(error);
    if (settings.ON_ERROR === "wrap") throw new Error(settings.ERROR_TEXT.replace("%s", "giving up"), { cause: error });
    if (settings.ON_ERROR === "raise") throw error;

    if (settings.ERROR_TEXT) console.error(settings.ERROR_TEXT.replace("%s", error.message));
    if (settings.ON_ERROR === "trace") console.error(error);
    if (BUG === "exit-code-0-prevents-restart") {
      witness();
      process.exit(0);
    }
    if (settings.ON_ERROR === "exit") process.exit(settings.EXIT_CODE);
  }

  isOverRateLimit() {
    if (now() > this.windowBegan + RATE_WINDOW_SECONDS) {
      this.windowBegan = now();
      this.windowRequests = 0;
    }
    this.windowRequests += 1;
    return this.windowRequests > settings.RATE_LIMIT;
  }

  async route(method, path) {
    if (path === "/") return [200, "shop"];
    if (this.isOverRateLimit()) return [429, "slow down"];
    if (this.inFlight + this.leaked >= settings.MAX_IN_FLIGHT) {
      if (this.leaked >= settings.MAX_IN_FLIGHT) witness();
      return [429, "too many requests at once"];
    }

    const [, resource, name] = path.split("/");
    this.inFlight += 1;
    try {
      return await this.shop[`${method} ${resource}`](name);
    } catch (error) {
      if (BUG === "in-flight-count-leaks") this.leaked += 1;
      this.handleError(error);
      return [settings.ERROR_STATUS, "try again later"];
    } finally {
      this.inFlight -= 1;
    }
  }

  async answer(request, response) {
    const id = request.headers["x-request-id"];
    const [status, text] = await settings.requestId.run(id, () => this.route(request.method, request.url));
    response.statusCode = status;
    response.end(text);
  }

  async tick() {
    if (BUG === "watchdog-is-not-reset" && this.failedAt && now() > this.failedAt + WATCHDOG_SECONDS) {
      witness();
      console.error(settings.ERROR_TEXT.replace("%s", "connection timed out"));
      process.exit(settings.EXIT_CODE);
    }

    try {
      await this.shop.work();
    } catch (error) {
      this.handleError(error);
    }
  }
}

function shutDown() {
  if (BUG === "name-error-at-shutdown") makeProgrammingError("shutting down");
  fs.rmSync(PID_FILE);
  process.exit(0);
}

async function main() {
  if (BUG === "stale-pid-file" && fs.existsSync(PID_FILE)) {
    witness();
    console.error("another instance is running");
    process.exit(1);
  }
  fs.writeFileSync(PID_FILE, String(process.pid));
  process.on("SIGTERM", shutDown);

  const service = new Service();
  await service.start();
  http.createServer((request, response) => service.answer(request, response)).listen(8000, "0.0.0.0");
  while (settings.HAS_WORKER) {
    await sleep(1);
    await service.tick();
  }
}

main();
