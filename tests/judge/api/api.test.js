// The tests of cases.txt for `node --test`. api_client.py describes that file, and leaves the same marks.
// This client keeps its connection open between requests, and never retries.
const assert = require("node:assert");
const fs = require("node:fs");
const http = require("node:http");
const { test } = require("node:test");
const { setTimeout: sleep } = require("node:timers/promises");

const TIMEOUT_MS = 5000;
const POLLS = 8;

const uniqueText = () => Math.random().toString(16).slice(2, 12);

class Session {
  requestId = "";

  witness(what) {
    fs.writeFileSync(`/tmp/witness-${what}-${this.requestId}`, "1");
  }

  send(method, path) {
    this.requestId = uniqueText();
    const options = { method, family: 4, timeout: TIMEOUT_MS, headers: { "x-request-id": this.requestId } };
    return new Promise((resolve, reject) => {
      const request = http.request(`http://${process.env.API}${path}`, options, (response) => {
        let text = "";
        response.on("data", (data) => (text += data));
        response.on("end", () => resolve({ status: response.statusCode, text }));
        response.on("error", reject);
      });
      request.on("timeout", () => request.destroy(new Error("no answer in time")));
      request.on("error", reject);
      request.end();
    });
  }

  async check(method, path, status, text) {
    let answer = await this.send(method === "POLL" ? "GET" : method, path);
    for (let poll = 0; method === "POLL" && poll < POLLS && answer.text === "pending"; poll++) {
      await sleep(500);
      answer = await this.send("GET", path);
    }

    if (["401", "403", "404"].includes(status) && answer.status < 300) this.witness("admitted");
    assert.strictEqual(answer.status, Number(status));
    if (text) assert.strictEqual(answer.text, text);
  }
}

const lines = fs.readFileSync("/api/cases.txt", "utf8").trim().split("\n");
for (const [name, steps] of Map.groupBy(lines, (line) => line.split(" ")[0])) {
  test(name, async () => {
    const session = new Session();
    const unique = uniqueText();
    try {
      for (const step of steps) await session.check(...step.replaceAll("{id}", unique).split(" ").slice(1));
    } catch (error) {
      session.witness("failed");
      throw error;
    }
  });
}
