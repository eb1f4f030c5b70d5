// The variables of the service, and the mark that it leaves where its bug acts. python/shop_settings.py is the same.
const { AsyncLocalStorage } = require("node:async_hooks");
const fs = require("node:fs");

const env = process.env;
const requestId = new AsyncLocalStorage();

module.exports = {
  BUG: env.BUG,
  POOL_SIZE: Number(env.POOL_SIZE),
  POOL_ORDER: env.POOL_ORDER,
  POOL_DROPS: env.POOL_DROPS,
  RETRIES: Number(env.RETRIES),
  STORE_TIMEOUT: Number(env.STORE_TIMEOUT),
  COOL_DOWN: Number(env.COOL_DOWN),
  READ_ONLY_FOR: Number(env.READ_ONLY_FOR),
  RATE_LIMIT: Number(env.RATE_LIMIT),
  MAX_IN_FLIGHT: Number(env.MAX_IN_FLIGHT),
  HAS_WORKER: env.WORKER === "yes",
  SERVES_STALE: env.SERVES_STALE === "yes",
  PENDING_STATUS: Number(env.PENDING_STATUS),
  ON_ERROR: env.ON_ERROR,
  ERROR_STATUS: Number(env.ERROR_STATUS),
  ERROR_TEXT: env.ERROR_TEXT,
  EXIT_CODE: Number(env.EXIT_CODE),

  requestId,
  now: () => Date.now() / 1000,
  sleep: (seconds) => new Promise((resolve) => setTimeout(resolve, seconds * 1000)),

  // Call this only where the correct twin would act differently. Outside of a request, the ID is `none`.
  witness: () => fs.writeFileSync(`/tmp/witness-bug-${requestId.getStore() ?? "none"}`, "1"),
};
