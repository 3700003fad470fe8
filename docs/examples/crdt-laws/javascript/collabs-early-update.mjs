// Collabs 0.13.4 applies an update too early. This script needs no harness: `node collabs-early-update.mjs`.
import { CRuntime, CValueMap } from "@collabs/collabs";

function replica() {
  const runtime = new CRuntime({ autoTransactions: "debugOp" });
  const map = runtime.registerCollab("map", (init) => new CValueMap(init));
  const sent = [];
  runtime.on("Send", (event) => sent.push(event.message));
  return { runtime, map, sent };
}

const [first, second, reader] = [replica(), replica(), replica()];
first.map.set("x", 1);
second.runtime.load(first.runtime.save());
second.map.delete("x");

reader.runtime.receive(second.sent[0]); // this delete should wait for the write
reader.runtime.receive(first.sent[0]);

console.log(`the second writer shows ${second.map.get("x")}, and the reader shows ${reader.map.get("x")}`);
