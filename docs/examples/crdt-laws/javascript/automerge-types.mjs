// The types of Automerge, under the key "shared" of a document. Each has a function for each action of its requests.
import * as Automerge from "@automerge/automerge";

const PATH = ["shared"];
const EXPAND = { bold: "after", link: "none" }; // whether a mark covers what is typed at its end
const rangeOf = (place, count, key) => ({ start: place, end: place + count, expand: EXPAND[key] });

const text = {
  empty: "",
  insert: (doc, place, letter) => Automerge.splice(doc, PATH, place, 0, letter),
  paste: (doc, place, word) => Automerge.splice(doc, PATH, place, 0, word),
  delete: (doc, place, count = 1) => Automerge.splice(doc, PATH, place, count),
  value: (doc) => doc.shared,
};

const richText = {
  ...text,
  mark: (doc, place, count, key, value) => Automerge.mark(doc, PATH, rangeOf(place, count, key), key, value),
  unmark: (doc, place, count, key) => Automerge.unmark(doc, PATH, rangeOf(place, count, key), key),
  value: (doc) => Automerge.spans(doc, PATH).map((span) => ({ insert: span.value, attributes: span.marks })),
};

const list = {
  empty: [],
  insert: (doc, place, item) => doc.shared.splice(place, 0, item),
  paste: (doc, place, items) => doc.shared.splice(place, 0, ...items),
  delete: (doc, place, count = 1) => doc.shared.splice(place, count),
  value: (doc) => doc.shared,
};

const map = {
  empty: {},
  put: (doc, key, value) => (doc.shared[key] = value),
  remove: (doc, key) => delete doc.shared[key],
  value: (doc) => doc.shared,
};

export const types = { text, "text-ranges": text, "rich-text": richText, list, "list-ranges": list, map };
