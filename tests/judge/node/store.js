// The service's client of Redis: a pool, retries and a circuit breaker, with the bugs that those can have.
const dns = require("node:dns/promises");
const net = require("node:net");
const settings = require("./settings.js");

const { BUG, now, sleep, witness } = settings;
const HOST = "db";
const DATABASE = "2";

class TimeoutError extends Error {}

class Connection {
  received = "";
  unanswered = 0;
  broken = false;
  error = null;
  wake = () => {};

  static async open(address, selects) {
    const connection = new Connection(address, selects);
    try {
      if (selects) await connection.call("SELECT", DATABASE);
    } catch (error) {
      connection.link.destroy();
      throw error;
    }
    return connection;
  }

  constructor(address, selects) {
    this.selects = selects;
    this.link = net.connect({ host: address, port: 6379, family: 4 });
    this.link.on("data", (data) => {
      this.received += data;
      this.wake();
    });
    this.link.on("error", (error) => {
      this.error = error;
    });
    this.link.on("close", () => {
      this.error ??= new Error("the server has closed the connection");
      this.wake();
    });
  }

  async readLine() {
    while (!this.received.includes("\r\n")) {
      if (this.error) throw this.error;
      await new Promise((resolve, reject) => {
        const timer = setTimeout(() => reject(new TimeoutError("no reply in time")), settings.STORE_TIMEOUT * 1000);
        this.wake = () => {
          clearTimeout(timer);
          resolve();
        };
      });
    }
    const end = this.received.indexOf("\r\n");
    const line = this.received.slice(0, end);
    this.received = this.received.slice(end + 2);
    return line;
  }

  async call(...words) {
    if (this.broken || this.unanswered || !this.selects) witness();
    if (this.error) throw this.error;

    this.unanswered += 1;
    this.link.write(`*${words.length}\r\n` + words.map((word) => `$${word.length}\r\n${word}\r\n`).join(""));
    const line = await this.readLine();
    this.unanswered -= 1;

    if (line.startsWith("-")) throw new Error(line.slice(1));
    if (line === "$-1") return null;
    return line.startsWith("$") ? this.readLine() : line.slice(1);
  }
}

// With the size 0, each call has a connection of its own.
class Pool {
  address = HOST;
  idle = [];
  freeSlots = settings.POOL_SIZE || 100;
  leakedSlots = 0;

  async fill() {
    if (BUG === "address-resolved-once") this.address = (await dns.lookup(HOST, 4)).address;
    while (this.idle.length < settings.POOL_SIZE) this.idle.push(await Connection.open(this.address, true));
  }

  async takeSlot() {
    const deadline = now() + settings.STORE_TIMEOUT;
    while (this.freeSlots === 0) {
      if (now() > deadline) {
        if (this.leakedSlots === settings.POOL_SIZE) witness();
        throw new Error("no free connection");
      }
      await sleep(0.1);
    }
    this.freeSlots -= 1;
  }

  async take() {
    if (this.idle.length) return settings.POOL_ORDER === "fifo" ? this.idle.shift() : this.idle.pop();
    if (BUG === "address-resolved-once") witness();
    return Connection.open(this.address, BUG !== "reconnect-forgets-select");
  }

  giveBack(connection) {
    if (settings.POOL_SIZE) this.idle.push(connection);
    else connection.link.destroy();
  }

  discard(connection, error) {
    if (BUG === "late-reply-stays-in-pool" && error instanceof TimeoutError) {
      this.giveBack(connection);
      return;
    }
    if (BUG === "dead-connection-stays-in-pool") {
      connection.broken = true;
      this.giveBack(connection);
      return;
    }

    connection.link.destroy();
    while (settings.POOL_DROPS === "all" && this.idle.length) this.idle.pop().link.destroy();
  }

  async call(...words) {
    await this.takeSlot();

    let connection;
    try {
      connection = await this.take();
      const reply = await connection.call(...words);
      this.giveBack(connection);
      this.freeSlots += 1;
      return reply;
    } catch (error) {
      if (connection) this.discard(connection, error);
      if (BUG === "pool-slot-leaks") this.leakedSlots += 1;
      else this.freeSlots += 1;
      throw error;
    }
  }
}

class Store {
  pool = new Pool();
  failedAt = 0;
  openUntil = 0;

  refuseWhileOpen() {
    if (now() >= this.openUntil) return;
    if (now() > this.failedAt + settings.COOL_DOWN) witness();
    if (BUG === "refusals-keep-breaker-open") this.openUntil = now() + settings.COOL_DOWN;
    throw new Error("the circuit is open");
  }

  // All commands of the service are idempotent, so each can be sent again.
  async call(...words) {
    this.refuseWhileOpen();

    for (let attempt = 0; attempt < settings.RETRIES; attempt++) {
      try {
        return await this.pool.call(...words);
      } catch {
        await sleep(0.1 * 2 ** attempt);
      }
    }

    try {
      return await this.pool.call(...words);
    } catch (error) {
      this.failedAt = now();
      this.openUntil = this.failedAt + settings.COOL_DOWN * (BUG === "cool-down-in-wrong-unit" ? 1000 : 1);
      throw error;
    }
  }
}

module.exports = { Store };
