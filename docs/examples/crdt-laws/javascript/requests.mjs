// What a client may ask of a type that shows `value`. The meanings of knhk understand these requests.

const WORD_LENGTH = 3;

// Each letter is new, so that a meaning can tell the inserts apart. The letters from U+0100 on are one unit of UTF-16.
const letter = (number) => String.fromCharCode(number < 26 ? 0x61 + number : 0x100 + number);
const below = (count) => Array.from({ length: count }, (_, number) => number);
// Ranges, moves and trees have many requests for each item. So they get only the first two, the middle and the last two
// places. A limit on the size would hide the bugs of large values.
const fewBelow = (count) => below(count).filter((place) => place < 2 || place >= count - 2 || place === count >> 1);
const newItems = (fresh) => below(WORD_LENGTH).map((offset) => WORD_LENGTH * fresh + offset);
const newWord = (fresh) => newItems(fresh).map(letter).join("");

const inserts = (length, item) => below(length + 1).map((place) => ["insert", place, item]);
const deletes = (length) => below(length).map((place) => ["delete", place]);

// Pairs of a place and a count: one item, two items, and all up to the end.
function ranges(length) {
  const pairs = [];
  for (const place of fewBelow(length)) {
    const rest = length - place;
    for (const count of new Set([1, Math.min(2, rest), rest])) pairs.push([place, count]);
  }
  return pairs;
}

function editsOfRanges(length, items) {
  const requests = ranges(length).map(([place, count]) => ["delete", place, count]);
  for (const place of fewBelow(length + 1)) requests.push(["insert", place, items[0]], ["paste", place, items]);
  return requests;
}

function richText(delta, fresh) {
  const length = delta.map((piece) => piece.insert).join("").length;
  const requests = editsOfRanges(length, newWord(fresh));
  for (const [place, count] of ranges(length)) {
    requests.push(["mark", place, count, "bold", true], ["mark", place, count, "link", fresh]);
    requests.push(["unmark", place, count, "bold"], ["unmark", place, count, "link"]);
  }
  return requests;
}

function movableList(items, fresh) {
  const requests = [...inserts(items.length, fresh), ...deletes(items.length)];
  const places = fewBelow(items.length);
  for (const source of places) {
    requests.push(["set", source, fresh]);
    for (const target of places) {
      if (target !== source) requests.push(["move", source, target]);
    }
  }
  return requests;
}

function tree(pairs, fresh) {
  const parents = new Map(pairs);
  const nodes = fewBelow(pairs.length).map((index) => pairs[index][0]);
  const isWithin = (node, top) => node !== null && (node === top || isWithin(parents.get(node), top));

  const requests = nodes.map((node) => ["delete", node]);
  for (const parent of [null, ...nodes]) {
    const children = [...parents.keys()].filter((node) => parents.get(node) === parent);
    for (const place of fewBelow(children.length + 1)) requests.push(["create", fresh, parent, place]);
    for (const node of nodes) {
      if (isWithin(parent, node)) continue; // a library refuses to make a cycle
      const siblings = children.filter((child) => child !== node);
      for (const place of fewBelow(siblings.length + 1)) requests.push(["move", node, parent, place]);
    }
  }
  return requests;
}

function map(entries, fresh) {
  const removes = Object.keys(entries).sort().map((key) => ["remove", key]);
  return [["put", "x", fresh], ["put", "y", fresh], ...removes];
}

export const requestsFor = {
  text: (text, fresh) => [...inserts(text.length, letter(fresh)), ...deletes(text.length)],
  list: (items, fresh) => [...inserts(items.length, fresh), ...deletes(items.length)],
  "text-ranges": (text, fresh) => editsOfRanges(text.length, newWord(fresh)),
  "list-ranges": (items, fresh) => editsOfRanges(items.length, newItems(fresh)),
  "rich-text": richText,
  "movable-list": movableList,
  tree,
  map,
};

// `history` is the undo manager of a library.
export function undoRequests(history) {
  const requests = [];
  if (history.canUndo()) requests.push(["undo"]);
  if (history.canRedo()) requests.push(["redo"]);
  return requests;
}
