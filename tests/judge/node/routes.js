// What the service does with its store: the endpoints and the background worker, with their bugs.
const settings = require("./settings.js");
const { Store } = require("./store.js");

const { BUG, now, sleep, witness } = settings;
const LOCK_SECONDS = 3;
const LEASE_SECONDS = 12;
const CACHE_SECONDS = 0.2;

class Shop {
  store = new Store();
  prices = new Map();
  lastExport = Promise.resolve();
  writeFailedAt = null;
  leaseUntil = 0;
  renewing = false;
  takesJobs = true;

  async start() {
    await this.store.pool.fill();
    await this.store.call("MSET", "price:tea", "4", "session:ann", "1", "banned:eve", "1");
    this.leaseUntil = now() + LEASE_SECONDS;
  }

  async "PUT items"(name) {
    if (this.writeFailedAt !== null) {
      if (now() < this.writeFailedAt + settings.READ_ONLY_FOR) return [503, "read-only"];
      if (BUG === "read-only-mode-stays") {
        witness();
        return [503, "read-only"];
      }
    }

    try {
      await this.store.call("SET", `item:${name}`, name, "NX");
    } catch (error) {
      this.writeFailedAt = now();
      throw error;
    }
    return [201, name];
  }

  async "DELETE items"(name) {
    // The tombstone keeps a delayed write from bringing the item back.
    await this.store.call("SET", `item:${name}`, "deleted");
    return [200, "deleted"];
  }

  async "GET items"(name) {
    try {
      const item = await this.store.call("GET", `item:${name}`);
      return item === null || item === "deleted" ? [404, "no such item"] : [200, item];
    } catch (error) {
      if (BUG !== "error-becomes-empty-item") throw error;
      witness();
      return [200, "{}"];
    }
  }

  async "GET prices"(name) {
    let { expiry, price } = this.prices.get(name) ?? { expiry: 0, price: null };
    if (now() >= expiry) {
      try {
        price = await this.store.call("GET", `price:${name}`);
        this.prices.set(name, { expiry: now() + CACHE_SECONDS, price });
      } catch (error) {
        if (BUG === "error-is-cached") this.prices.set(name, { expiry: Infinity, price: null });
        if (price === null || !settings.SERVES_STALE) throw error;
      }
    } else if (expiry === Infinity) {
      witness();
    }
    return price === null ? [404, "no such product"] : [200, price];
  }

  async "GET account"(name) {
    let known;
    try {
      known = (await this.store.call("GET", `session:${name}`)) !== null;
    } catch {
      known = BUG === "login-fails-open";
      if (known) witness();
    }
    return known ? [200, name] : [401, "log in first"];
  }

  async "POST comments"(name) {
    let banned = false;
    try {
      banned = (await this.store.call("GET", `banned:${name}`)) !== null;
    } catch (error) {
      if (BUG !== "ban-list-fails-open") throw error;
      witness();
    }
    return banned ? [403, "banned"] : [202, "accepted"];
  }

  async "POST users"(name) {
    // The owner tells a retry of this request from another request.
    const owner = String(Math.random());
    await this.store.call("SET", `user:${name}`, owner, "NX");
    if ((await this.store.call("GET", `user:${name}`)) !== owner) return [409, "the name is taken"];
    console.log("registered a user");
    return [201, name];
  }

  async "DELETE users"(name) {
    await this.store.call("DEL", `user:${name}`);
    return [200, "deleted"];
  }

  async "POST checkout"(name) {
    const owner = String(now());
    const expiry = BUG === "lock-never-expires" ? [] : ["EX", String(LOCK_SECONDS)];
    await this.store.call("SET", "lock:till", owner, "NX", ...expiry);
    const holder = await this.store.call("GET", "lock:till");
    if (holder !== owner) {
      if (BUG === "lock-never-expires" && holder && now() > Number(holder) + LOCK_SECONDS) witness();
      return [409, "the till is busy"];
    }

    console.log("charging a card");
    await sleep(0.2);
    await this.store.call("DEL", "lock:till");
    return [200, name];
  }

  // A chain of promises is the mutex. With the bug, one rejection goes down the whole chain.
  async "GET export"(name) {
    const turn = this.lastExport.catch((error) => {
      if (BUG !== "mutex-held-after-error") return;
      witness();
      throw error;
    });
    this.lastExport = turn.then(() => this.store.call("GET", `price:${name}`));
    return [200, String(await this.lastExport)];
  }

  async "GET reports"(name) {
    if (now() < this.leaseUntil) return [200, name];
    if (BUG === "lease-is-not-renewed" && this.renewing) witness();
    return [503, "this node has no lease"];
  }

  async "POST jobs"(name) {
    await this.store.call("SADD", "jobs", name);
    return [202, name];
  }

  async "GET jobs"(name) {
    if (await this.store.call("GET", `done:${name}`)) return [200, "done"];
    if (!this.takesJobs) witness();
    return [settings.PENDING_STATUS, "pending"];
  }

  async renewLease() {
    if (this.renewing) return;
    this.renewing = true;
    try {
      await this.store.call("GET", "lease");
    } catch (error) {
      this.renewing = BUG === "lease-is-not-renewed";
      throw error;
    }
    this.leaseUntil = now() + LEASE_SECONDS;
    this.renewing = false;
  }

  async doJobs() {
    while (this.takesJobs) {
      const job = await this.store.call("SRANDMEMBER", "jobs");
      if (!job) return;
      await this.store.call("SET", `done:${job}`, "1");
      await this.store.call("SREM", "jobs", job);
    }
  }

  async work() {
    try {
      await this.renewLease();
      await this.doJobs();
    } catch (error) {
      this.takesJobs = BUG !== "worker-stops";
      throw error;
    }
  }
}

module.exports = { Shop };
