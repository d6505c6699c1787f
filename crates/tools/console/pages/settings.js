// What a table has besides its items: indexes, TTL, stream, the times that can be restored, and tags. It also deletes
// the table.

import { call, dynamodb, go, href, repeat } from "./api.js";
import { formFor, newIndexForm } from "./define.js";
import { action, card, code, facts, field, fill, h, muted, row, statePill, table, toast } from "./dom.js";
import { counted, line, words } from "./format.js";
import { indexesOf, keyNames, typeOf } from "./items.js";

/** @typedef {import("./items.js").Table} Table */

/** @type {(owner: Table, of: Table | import("./items.js").Index, kind: string) => string} */
export function keyText(owner, of, kind) {
  return keyNames(of, kind).map((name) => `${line(name)} (${typeOf(owner, name)})`).join(", ") || "–";
}

/** @type {(text: string) => HTMLElement} A line breaks only between its words. */
const command = (text) => h("span", "command", ...text.split(/(?<= )/).map(code));

/** @type {(owner: Table, mayWrite: boolean, signal: AbortSignal) => HTMLElement} */
function indexCard(owner, mayWrite, signal) {
  const [{ TableName }, report] = [owner, h("div", "stack")];
  /** @type {(IndexName: string) => HTMLElement} */
  const remover = (IndexName) => {
    const remove = async () => {
      if (!confirm(`Delete the index ${IndexName}? Queries of it fail from then on.`)) return;
      await dynamodb("UpdateTable", { TableName, GlobalSecondaryIndexUpdates: [{ Delete: { IndexName } }] });
      toast("The index is deleted");
      go(href(["tables", TableName]));
    };
    return Object.assign(action("Delete", report, remove, "bad"), { ariaLabel: `Delete ${IndexName}` });
  };
  /** @type {(index: import("./items.js").Index) => import("./dom.js").Child[]} */
  const cells = (index) => [
    h("a", { href: href(["tables", TableName], { index: index.IndexName }) }, index.IndexName),
    index.IndexStatus ? "global" : "local",
    keyText(owner, index, "HASH"),
    keyText(owner, index, "RANGE"),
    index.Projection.NonKeyAttributes?.join(", ") ?? words(index.Projection.ProjectionType),
    statePill(words(index.IndexStatus ?? "ACTIVE")),
    mayWrite && index.IndexStatus && remover(index.IndexName),
  ];
  const [columns, list] = [["Name", "Kind", "Partition key", "Sort key", "Attributes", "State", ""], h("div")];
  const draw = () => fill(list, indexesOf(owner).length ? table(columns, indexesOf(owner).map(cells)) : muted("None."));
  const filling = () => indexesOf(owner).filter((index) => index.IndexStatus === "CREATING").length;
  repeat(2000, signal, async () => {
    const before = filling();
    if (before) owner = (await dynamodb("DescribeTable", { TableName }, signal).catch(() => ({}))).Table ?? owner;
    if (filling() !== before) draw();
  });
  return card("Indexes", draw(), report, mayWrite && newIndexForm(owner));
}

/** @type {(owner: Table, attribute: string | undefined, mayWrite: boolean) => HTMLElement} */
function expiryCard({ TableName }, attribute, mayWrite) {
  const [input, report] = [h("input"), h("div", "stack")];
  const change = async () => {
    const AttributeName = attribute ?? input.value.trim();
    if (!attribute && !confirm(`Items whose ${AttributeName} has passed are deleted within seconds. Go on?`)) return;
    await dynamodb("UpdateTimeToLive", { TableName, TimeToLiveSpecification: { Enabled: !attribute, AttributeName } });
    go(location.hash);
  };
  const button = action(attribute ? "Switch TTL off" : "Switch TTL on", report, change);
  const state = attribute ? facts([["Items expire by", line(attribute)]]) : muted("Off.");
  const fields = row(!attribute && field("Attribute with seconds since 1970", input), button);
  return card("TTL", state, mayWrite && formFor(button, fields, report));
}

/** @type {(owner: Table) => HTMLElement} */
function streamCard({ TableName, StreamSpecification: stream, LatestStreamArn = "" }) {
  if (!stream?.StreamEnabled) return card("Stream", off(TableName, "--stream"));
  const [records, watch] = [words(stream.StreamViewType), command(`dynamo watch --table ${TableName}`)];
  return card("Stream", facts([["Records have", records], ["Follow it with", watch], ["ARN", code(LatestStreamArn)]]));
}

/** @type {(name: string, flag: string) => HTMLElement} */
const off = (name, flag) => muted("Off. Switch it on with", command(`dynamo table update ${name} ${flag}`));

/** @type {(owner: Table, recovery: Record<string, number | undefined>) => HTMLElement} */
function recoveryCard({ TableName }, recovery) {
  const { RecoveryPeriodInDays: days, EarliestRestorableDateTime: first, LatestRestorableDateTime: last } = recovery;
  if (!days) return card("Recovery", off(TableName, "--recovery"));
  if (!first || !last) return card("Recovery", muted("On. The archive has nothing of this table yet."));
  const [from, to] = [first, last].map((seconds) => new Date(Math.round(1000 * seconds)).toISOString());
  const restore = command(`dynamo table restore ${TableName} --to NAME --at ${to}`);
  return card("Recovery", facts([["Any time from", from], ["to", to], ["Restore it with", restore]]));
}

/** @type {(owner: Table) => HTMLElement} */
function deletionCard({ TableName, DeletionProtectionEnabled }) {
  const release = command(`dynamo table update ${TableName} --no-protect`);
  if (DeletionProtectionEnabled) return card("Deletion", muted("The table is protected until you run", release));
  const [input, report] = [h("input"), h("div", "stack")];
  const checkName = () => {
    if (input.value.trim() !== TableName) throw new Error(`nothing was deleted: type ${TableName} first`);
  };
  const truncate = async () => {
    checkName();
    fill(report, muted("The items are being deleted. That goes on if you leave this page."));
    toast(`Deleted ${counted(await call("truncate", { table: TableName }), "item")}`);
    if (report.isConnected) go(href(["tables", TableName]));
  };
  const remove = async () => {
    checkName();
    await dynamodb("DeleteTable", { TableName });
    toast("The table is deleted");
    go(href(["tables"]));
  };
  const button = action("Delete table", report, remove, "bad");
  // Enter chooses neither button.
  const fields = row(field("Type its name to confirm", input), action("Empty table", report, truncate, "bad"), button);
  return card("Deletion", muted("Both delete all items. An emptied table keeps its settings."), fields, report);
}

/** @type {(own: Table, mayWrite: boolean, signal: AbortSignal) => Promise<HTMLElement[]>} */
export async function settingsCards(own, mayWrite, signal) {
  const { TableName } = own;
  const [{ Tags = [] }, backups] = await Promise.all([
    dynamodb("ListTagsOfResource", { ResourceArn: own.TableArn }, signal),
    dynamodb("DescribeContinuousBackups", { TableName }, signal).catch((error) => ({ problem: error.message })),
  ]);
  const tags = Tags.map((/** @type {{Key: string, Value: string}} */ tag) => [line(tag.Key), line(tag.Value)]);
  const recovery = backups.ContinuousBackupsDescription?.PointInTimeRecoveryDescription;
  const history = recovery ? recoveryCard(own, recovery) : card("Recovery", muted(backups.problem));
  return [
    indexCard(own, mayWrite, signal),
    h("div", "columns", expiryCard(own, own.expiresBy, mayWrite), streamCard(own), history),
    h("div", "columns", card("Tags", tags.length ? facts(tags) : muted("None.")), mayWrite && deletionCard(own)),
  ];
}
