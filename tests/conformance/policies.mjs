// Makes up policies and requests, and prints each as a line of JSON with the verdict of iam-simulate.
// Usage: node policies.mjs SEED COUNT, in a folder whose node_modules has that package.
import { createRequire } from "node:module";

const { runSimulation } = createRequire(`${process.cwd()}/`)("@cloud-copilot/iam-simulate");
const [seed, count] = process.argv.slice(2).map(Number);
const ACCOUNT = "111122223333";
const TABLES = `arn:aws:dynamodb:us-east-1:${ACCOUNT}:table`;
const ROLES = `arn:aws:iam::${ACCOUNT}:role`;

let state = BigInt(seed);
function below(limit) {
  state = BigInt.asUintN(64, state * 6364136223846793005n + 1442695040888963407n);
  return Number(state >> 33n) % limit;
}
const pick = (choices) => choices[below(choices.length)];
const some = (make) => Array.from({ length: 1 + below(2) }, make);

const WRITES = { ReturnValues: ["NONE", "ALL_OLD"] };
const READS = { Select: ["ALL_ATTRIBUTES", "SPECIFIC_ATTRIBUTES"] };
const ITEMS = { LeadingKeys: ["a#1", "b#1", "a", "A#1"], Attributes: ["p", "name", "salary"] };
const ENCLOSED = { EnclosingOperation: ["TransactWriteItems", "TransactGetItems"] };
// The actions, with the condition keys that a request may have, and their values.
const ACTIONS = {
  GetItem: { ...ITEMS, ...READS, ...ENCLOSED },
  Query: { ...ITEMS, ...READS },
  Scan: { Attributes: ITEMS.Attributes, ...READS },
  PutItem: { ...ITEMS, ...WRITES, ...ENCLOSED },
  UpdateItem: { ...ITEMS, ...WRITES, ...ENCLOSED },
  PartiQLSelect: { ...ITEMS, ...READS, FullTableScan: ["true", "false"] },
  DescribeTable: {},
  DeleteTable: {},
};
const STRINGS = ["Equals", "NotEquals", "EqualsIgnoreCase", "NotEqualsIgnoreCase", "Like", "NotLike"];
const TENANT = "${aws:PrincipalTag/tenant}";

function condition() {
  const string = () => `String${pick(STRINGS)}${pick(["", "", "IfExists"])}`;
  const set = () => `${pick(["ForAllValues", "ForAnyValue"])}:${string()}`;
  const [operator, key, values] = pick([
    [set(), "dynamodb:LeadingKeys", ["a#1", "a#*", "?#1", `${TENANT}#*`, `${TENANT}#1`, TENANT]],
    [set(), "dynamodb:Attributes", ["p", "name", "NAME", "sal*"]],
    [string(), "dynamodb:Select", [...READS.Select, "ALL_*"]],
    [string(), "dynamodb:ReturnValues", [...WRITES.ReturnValues, "none"]],
    [string(), "dynamodb:EnclosingOperation", [...ENCLOSED.EnclosingOperation, "Transact*"]],
    [string(), "aws:PrincipalTag/tenant", ["a", "b", "A", "*"]],
    [pick(["Bool", "BoolIfExists"]), "dynamodb:FullTableScan", ["true", "false"]],
    ["Null", pick(["dynamodb:EnclosingOperation", "aws:PrincipalTag/tenant"]), ["true", "false"]],
    [pick(["ArnEquals", "ArnLike", "ArnNotLike"]), "aws:PrincipalArn", [`${ROLES}/app`, `${ROLES}/a*`, `${ROLES}/b`]],
  ]);
  return { [operator]: { [key]: some(() => pick(values)) } };
}

function policy(table) {
  const names = ["*", "*", "Get*", "*Item", "?uery", "partiql*", ...Object.keys(ACTIONS)];
  const paths = table
    ? [table, `${table}/index/*`, `${table}/index/by-day`]
    : ["*", "*", "orders", "orders*", "order?", "orders/*", "*/index/by-*", `${TENANT}-*`];
  const statement = () => ({
    Effect: pick(["Allow", "Allow", "Allow", "Deny"]),
    ...(table && { Principal: pick(["*", ...[ACCOUNT, `${ROLES}/app`, `${ROLES}/b`].map((AWS) => ({ AWS }))]) }),
    [pick(["Action", "Action", "NotAction"])]: some(() => `dynamodb:${pick(names)}`),
    [pick(["Resource", "Resource", "Resource", "NotResource"])]: some(() => `${TABLES}/${pick(paths)}`),
    ...(below(3) && { Condition: Object.assign({}, ...some(condition)) }),
  });
  return { Version: "2012-10-17", Statement: [statement(), ...some(statement)] };
}

for (let number = 0; number < count; number++) {
  const [action, table] = [pick(Object.keys(ACTIONS)), pick(["orders", "orders", "orders2", "a-logs"])];
  const path = ["Query", "Scan", "PartiQLSelect"].includes(action) && !below(3) ? `${table}/index/by-day` : table;
  const context = { "aws:PrincipalArn": `${ROLES}/app` };
  if (below(5)) context["aws:PrincipalTag/tenant"] = pick(["a", "b"]);
  for (const [key, values] of Object.entries(ACTIONS[action]).filter(() => below(5))) {
    const sets = { LeadingKeys: [pick(values)], Attributes: some(() => pick(values)) };
    context[`dynamodb:${key}`] = sets[key] ?? pick(values);
  }
  const [identity, session] = [policy(), below(4) ? undefined : policy()];
  const attached = below(3) ? undefined : policy(table);
  const simulated = await runSimulation(
    {
      request: {
        principal: `arn:aws:sts::${ACCOUNT}:assumed-role/app/test`,
        action: `dynamodb:${action}`,
        resource: { resource: `${TABLES}/${path}`, accountId: ACCOUNT },
        contextVariables: context,
      },
      identityPolicies: [{ name: "own", policy: identity }],
      sessionPolicy: session,
      resourcePolicy: attached,
      serviceControlPolicies: [],
      resourceControlPolicies: [],
    },
    {},
  );
  const verdict = simulated.overallResult ?? simulated.analysis?.result;
  if (!verdict) throw new Error(JSON.stringify(simulated));
  console.log(JSON.stringify({ action: `dynamodb:${action}`, path, context, identity, session, attached, verdict }));
}
