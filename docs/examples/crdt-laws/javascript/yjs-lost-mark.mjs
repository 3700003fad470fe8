// In Yjs 13.6.33, a reader removes the mark of the only writer. This script needs no harness: `node yjs-lost-mark.mjs`.
import * as Y from "yjs";

const writer = new Y.Doc();
const text = writer.getText();
const updates = [];
writer.on("update", (update) => updates.push(update));

text.insert(0, "abc");
text.format(0, 3, { bold: true });
text.insert(3, "def");
text.delete(0, 1);
text.delete(0, 2);
const [firstInsert, mark, , firstDelete, secondDelete] = updates;
const before = JSON.stringify(text.toDelta());

// Without the second insert, the mark seems to be empty. So the reader deletes it.
const reader = new Y.Doc();
reader.getText();
for (const update of [firstInsert, mark, firstDelete, secondDelete]) Y.applyUpdate(reader, update);
Y.applyUpdate(writer, Y.encodeStateAsUpdate(reader));

console.log(`${before} becomes ${JSON.stringify(text.toDelta())}`);
