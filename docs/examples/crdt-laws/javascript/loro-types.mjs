// The containers of Loro. Each class has a method for each action of its requests.

class Text {
  constructor(doc) {
    this.shared = doc.getText("shared");
  }

  insert(place, letters) {
    this.shared.insert(place, letters);
  }

  paste(place, word) {
    this.insert(place, word);
  }

  delete(place, count = 1) {
    this.shared.delete(place, count);
  }

  value() {
    return this.shared.toString();
  }
}

class RichText extends Text {
  constructor(doc) {
    super(doc);
    doc.configTextStyle({ bold: { expand: "after" }, link: { expand: "none" } });
  }

  mark(place, count, key, value) {
    this.shared.mark({ start: place, end: place + count }, key, value);
  }

  unmark(place, count, key) {
    this.shared.unmark({ start: place, end: place + count }, key);
  }

  value() {
    return this.shared.toDelta();
  }
}

class List {
  constructor(doc) {
    this.shared = doc.getList("shared");
  }

  insert(place, item) {
    this.shared.insert(place, item);
  }

  paste(place, items) {
    items.forEach((item, offset) => this.insert(place + offset, item));
  }

  delete(place, count = 1) {
    this.shared.delete(place, count);
  }

  value() {
    return this.shared.toJSON();
  }
}

class MovableList {
  constructor(doc) {
    this.shared = doc.getMovableList("shared");
  }

  insert(place, item) {
    this.shared.insert(place, item);
  }

  delete(place) {
    this.shared.delete(place, 1);
  }

  move(source, target) {
    this.shared.move(source, target);
  }

  set(place, item) {
    this.shared.set(place, item);
  }

  value() {
    return this.shared.toJSON();
  }
}

// Loro gives each node an id of its own. The name that the requests use is in the node's data.
class Tree {
  constructor(doc) {
    this.shared = doc.getTree("shared");
  }

  create(name, parent, place) {
    const node = this.shared.createNode(this.idOf(parent), place);
    const data = node.data;
    data.set("name", name);
    data.free();
    node.free();
  }

  move(name, parent, place) {
    this.shared.move(this.idOf(name), this.idOf(parent), place);
  }

  delete(name) {
    this.shared.delete(this.idOf(name));
  }

  value() {
    return this.nodes().map(({ name, parent }) => [name, parent]);
  }

  idOf(name) {
    if (name === null) return undefined; // the root
    return this.nodes().find((node) => node.name === name).id;
  }

  nodes(children = this.shared.toJSON(), parent = null) {
    return children.flatMap((child) => {
      const name = child.meta.name;
      return [{ id: child.id, name, parent }, ...this.nodes(child.children, name)];
    });
  }
}

class KeyValueMap {
  constructor(doc) {
    this.shared = doc.getMap("shared");
  }

  put(key, value) {
    this.shared.set(key, value);
  }

  remove(key) {
    this.shared.delete(key);
  }

  value() {
    return this.shared.toJSON();
  }
}

export const types = {
  text: Text,
  "text-ranges": Text,
  "rich-text": RichText,
  list: List,
  "list-ranges": List,
  "movable-list": MovableList,
  tree: Tree,
  map: KeyValueMap,
};
