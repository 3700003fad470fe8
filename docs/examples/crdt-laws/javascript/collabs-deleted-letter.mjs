// Collabs 0.13.4 keeps a deleted letter for good. This script needs no harness: `node collabs-deleted-letter.mjs`.
import { CRuntime, CText } from "@collabs/collabs";

function replica() {
  const runtime = new CRuntime({ autoTransactions: "debugOp" });
  const text = runtime.registerCollab("text", (init) => new CText(init));
  return { runtime, text };
}

const merge = (reader, writer) => reader.runtime.load(writer.runtime.save());
const [a, b, c] = [replica(), replica(), replica()];

b.text.insert(0, "b");
merge(c, b);
a.text.insert(0, "a");
b.text.delete(0);
merge(a, b); // a does not note that it has seen the letter, because the letter is already deleted
merge(c, a);
merge(c, b); // too late: c's vector clock has the delete, so c skips this state

const letters = ({ text }) => [...text.toString()].sort().join(""); // their order depends on the random ids
console.log(`a has the letters ${letters(a)}, and c has ${letters(c)}`);
