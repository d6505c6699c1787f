// The forms for a new table and for a new global index.

import { dynamodb, go, href } from "./api.js";
import { action, card, field, h, muted, row, select, toast } from "./dom.js";

/** @typedef {import("./items.js").Table} Table */

/**
 * The fields for a partition key and a sort key. An attribute that `table` has as a key keeps its type.
 * @type {(table?: Table) => {fields: HTMLElement[], read: () => {KeySchema: object[], AttributeDefinitions: object[]}}}
 */
function keyFields(table) {
  const keys = [["Partition key", "HASH", ""], ["Sort key", "RANGE", "optional"]].map(([label, KeyType, hint]) => {
    const name = h("input", { placeholder: hint });
    const type = select(["S", "N", "B"], "S", ["string", "number", "binary"]);
    name.oninput = () => {
      const known = table?.AttributeDefinitions.find((its) => its.AttributeName === name.value.trim());
      [type.value, type.disabled] = [known?.AttributeType ?? type.value, Boolean(known)];
    };
    return { KeyType, name, type, fields: [field(label, name), field(`${label}'s type`, type)] };
  });
  const read = () => {
    if (!keys[0].name.value.trim()) throw new Error("nothing was created: name the partition key");
    const named = keys.map((key) => ({ ...key, AttributeName: key.name.value.trim() }));
    const given = named.filter((key) => key.AttributeName);
    return {
      KeySchema: given.map(({ AttributeName, KeyType }) => ({ AttributeName, KeyType })),
      AttributeDefinitions: given.map(({ AttributeName, type }) => ({ AttributeName, AttributeType: type.value })),
    };
  };
  return { fields: keys.flatMap((key) => key.fields), read };
}

/** @type {(button: HTMLButtonElement, ...children: import("./dom.js").Child[]) => HTMLElement} Enter presses it. */
export function formFor(button, ...children) {
  const element = h("div", "stack", ...children);
  element.onkeydown = (event) => {
    if (event.key === "Enter" && event.target instanceof HTMLInputElement) button.click();
  };
  return element;
}

/** @type {() => HTMLElement} */
export function newTableCard() {
  const [name, keys, report] = [h("input"), keyFields(), h("div", "stack")];
  const create = async () => {
    const TableName = name.value.trim();
    await dynamodb("CreateTable", { TableName, BillingMode: "PAY_PER_REQUEST", ...keys.read() });
    toast("Created");
    go(href(["tables", TableName]));
  };
  const button = action("Create table", report, create, "primary");
  const help = muted("The key can't change later. Global indexes and a TTL can be added at any time.");
  return card("", formFor(button, row(field("Name", name)), row(...keys.fields), help, report, row(button)));
}

/** @type {(table: Table) => HTMLElement} */
export function newIndexForm(table) {
  const [name, keys, report] = [h("input"), keyFields(table), h("div", "stack")];
  const projection = select(["ALL", "KEYS_ONLY"], "ALL", ["all", "only the keys"]);
  const create = async () => {
    const [{ KeySchema, AttributeDefinitions }, units] = [keys.read(), table.ProvisionedThroughput];
    const Create = {
      IndexName: name.value.trim(),
      KeySchema,
      Projection: { ProjectionType: projection.value },
      ProvisionedThroughput: units.ReadCapacityUnits ? units : undefined,
    };
    const GlobalSecondaryIndexUpdates = [{ Create }];
    await dynamodb("UpdateTable", { TableName: table.TableName, AttributeDefinitions, GlobalSecondaryIndexUpdates });
    toast("The index is being filled");
    go(location.hash);
  };
  const button = action("Create index", report, create, "primary");
  const fields = row(field("Index name", name), ...keys.fields, field("Attributes", projection), button);
  return h("details", {}, h("summary", {}, "Add a global index"), formFor(button, fields, report));
}
