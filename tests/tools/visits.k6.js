import { check } from "k6";
import http from "k6/http";

// Without a threshold, k6 exits with 0 whatever its checks find.
export const options = { thresholds: { checks: ["rate==1"] } };

export default function () {
  const answer = http.get("http://web:8000/visits", { timeout: "5s" });
  check(answer, { "visit is counted": () => answer.status === 200 });
}
