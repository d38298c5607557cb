// SPDX-License-Identifier: AGPL-3.0-or-later

// The lists and the names must tell a caller no more than its own reads of the state.

import { deepStrictEqual, doesNotMatch, match, ok, rejects, strictEqual } from "node:assert/strict";
import { codeOf } from "../../../lib/base/errors.ts";
import type { ResourceType } from "../../../lib/cosi/resource.ts";
import { type Content, putResource } from "../../../lib/cosi/typed.ts";
import { createClient } from "../../../lib/rpc/client.ts";
import { ListService } from "../../../proto/gen/batuta/lists_pb.ts";
import { NameService } from "../../../proto/gen/batuta/names_pb.ts";
import { CATALOGUE } from "../../../resources/catalogue.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import {
  ClusterMachine,
  ClusterMachineStatus,
} from "../../../resources/cluster/cluster_machine.ts";
import { ClusterStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { LABEL_CLUSTER, LABEL_CLUSTER_MACHINE } from "../../../resources/labels.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { NAMESPACES } from "../../../resources/namespaces.ts";
import { machine } from "../../../resources/templates/testing.ts";
import type { AuthMode } from "../../api/authorizer.ts";
import { publishDefinitions } from "../../api/definitions.ts";
import { grant, startAuthTestServer, type TestClient } from "../../api/testing_auth_server.ts";
import { createListServices } from "./testing.ts";

/** Each cluster is paused, and has a patch for its one machine, which is not connected. */
const CLUSTERS = { own: machine(1), other: machine(2) };

async function startServer(cleanup: AsyncDisposableStack, mode: AuthMode = "accounts") {
  const stop = new AbortController();
  const server = cleanup.use(startAuthTestServer({
    mode,
    extend: (policy, parts) => ({
      policy,
      services: createListServices({ ...parts, policy }, stop.signal),
    }),
  }));
  cleanup.defer(() => stop.abort());
  const put = <T extends ResourceType>(type: T, id: string, content: Content<T>) =>
    putResource(server.state, type, { id, ...content });
  await publishDefinitions(server.state, CATALOGUE, NAMESPACES);
  for (const [cluster, id] of Object.entries(CLUSTERS)) {
    const labels = { [LABEL_CLUSTER]: cluster };
    await put(Cluster, cluster, { spec: {} });
    await put(ClusterStatus, cluster, { spec: {} });
    await put(ClusterMaintenance, cluster, { spec: { pause: { reason: `${cluster} is frozen` } } });
    await put(ClusterMachine, id, { spec: {}, labels });
    const network = { hostname: `${cluster}-1`, addresses: ["192.0.2.1/24"] };
    await put(MachineStatus, id, { spec: { cluster, network }, labels });
    await put(ConfigPatch, `${cluster}-patch`, {
      spec: { data: "machine: {token: hush}" },
      labels: { ...labels, [LABEL_CLUSTER_MACHINE]: id },
    });
  }
  return server;
}

function outcomeOf(ids: Promise<readonly string[]>): Promise<unknown> {
  return ids.then((all) => all.toSorted(), codeOf);
}

function questionsOf({ channel }: TestClient) {
  const [lists, names] = [createClient(ListService, channel), createClient(NameService, channel)];
  const machines = async (request = {}) => await Array.fromAsync(lists.listMachines(request));
  const table = async (type: string, ...ids: string[]) =>
    (await Array.fromAsync(lists.listTable({ type, ids, isWide: true }))).flatMap(({ rows }) =>
      rows
    );
  return { lists, names, machines, table };
}

async function assertSameAsState(client: TestClient, who: string): Promise<void> {
  const { lists, names, machines, table } = questionsOf(client);
  const listed = (type: ResourceType) =>
    outcomeOf(client.state.list(type).then((all) => all.map(({ metadata }) => metadata.id)));
  const answers = [
    lists.listClusters({}).then(({ clusters }) => clusters.map(({ name }) => name)),
    machines().then((all) => all.flatMap(({ machines }) => machines).map(({ uuid }) => uuid)),
    lists.listPatches({ withStatus: true }).then(({ patches }) => patches.map(({ id }) => id)),
    names.listHostNames({}).then(({ machines }) => machines.map(({ id }) => id)),
    lists.listHolds({}).then(({ holds }) => holds.map(({ cluster }) => cluster)),
  ];
  const actual = await Promise.all(answers.map(outcomeOf));
  const orNone = async (type: ResourceType) =>
    await listed(type) === "permissionDenied" ? [] : await listed(type);
  deepStrictEqual(actual, [
    await listed(ClusterStatus),
    // A row also has a part of the member's status.
    await listed(ClusterMachineStatus) === "permissionDenied"
      ? "permissionDenied"
      : await listed(MachineStatus),
    await listed(ConfigPatch),
    await orNone(MachineStatus),
    await orNone(ClusterMaintenance),
  ], who);
  for (const type of [Cluster, ConfigPatch, MachineStatus]) {
    const rows = table(type.type).then((all) => all.map(({ id }) => id));
    deepStrictEqual(await outcomeOf(rows), await listed(type), `${type.type} for ${who}`);
  }
}

Deno.test("each role gets the rows, names and pauses that it may list in the state", async () => {
  await using cleanup = new AsyncDisposableStack();
  const server = await startServer(cleanup);
  const [reader, operator] = [await server.as("r", "None"), await server.as("o", "None")];
  await grant(server.state, ["r", "Reader", "own"], ["o", "Operator", "own"]);
  await assertSameAsState(reader, "a Reader of one cluster");
  await assertSameAsState(operator, "an Operator of one cluster");
  for (const role of ["None", "Reader", "Operator", "Admin"] as const) {
    await assertSameAsState(await server.as(role.toLowerCase(), role), role);
  }
  await assertSameAsState(await server.as("infra-provider:p", "InfraProvider"), "a provider");
  const { clusters } = await questionsOf(reader).lists.listClusters({});
  deepStrictEqual(clusters.map(({ name }) => name), ["own"]);
  await rejects(questionsOf(reader).lists.listPatches({}), { code: "permissionDenied" });
  await rejects(questionsOf(server.connect()).lists.listHolds({}), { code: "unauthenticated" });
});

Deno.test("no answer and no error shows another cluster to a role on one", async () => {
  await using cleanup = new AsyncDisposableStack();
  const server = await startServer(cleanup);
  const operator = await server.as("o", "None");
  await grant(server.state, ["o", "Operator", "own"]);
  const textsFor = (client: TestClient): Promise<string[]> => {
    const { lists, names, machines, table } = questionsOf(client);
    return Promise.all([
      lists.listClusters({}),
      machines({ withLabels: true }),
      machines({ cluster: "othe" }),
      machines({ machine: CLUSTERS.other }),
      lists.listPatches({ withLabels: true, withStatus: true }),
      lists.listPatches({ patch: "othe-patch" }),
      lists.listPatches({ machine: "othe-1" }),
      lists.listHolds({ cluster: "other" }),
      table("clustermachines"),
      table("configpatches"),
      names.listHostNames({ ids: [CLUSTERS.other] }),
      names.findMachines({ names: ["192.0.2.1"] }),
      names.findMachines({ names: ["192.0.2.1"], keepsUnknown: true }),
      names.findResources({ ids: ["othe"] }),
      names.findResources({ type: "machines", ids: ["192.0.2.1"] }),
    ].map((reply) => reply.then((value) => Deno.inspect(value, { depth: 9 }), String)));
  };
  const admin = await textsFor(await server.as("admin", "Admin"));
  for (const [at, text] of (await textsFor(operator)).entries()) {
    match(admin[at] ?? "", /\bother/, `question ${at}`);
    doesNotMatch(text, /\bother/, `question ${at}`);
    ok(at === 3 || !text.includes(CLUSTERS.other), `question ${at}`);
  }
  doesNotMatch(admin.join(), /hush/);
  const { lists, table } = questionsOf(operator);
  await rejects(table("clusters", "other"), { code: "permissionDenied" });
  await rejects(lists.listClusters({ name: "other" }), { code: "permissionDenied" });
  strictEqual((await lists.listPatches({})).patches[0]?.targetName, "own-1");
});

Deno.test("a public port without accounts serves the lists, but no problems or progress", async () => {
  for (const mode of ["exposed", "loopback"] as const) {
    await using cleanup = new AsyncDisposableStack();
    const client = (await startServer(cleanup, mode)).connect();
    await assertSameAsState(client, mode);
    const { clusters } = await questionsOf(client).lists.listClusters({});
    strictEqual(clusters.some(({ problems }) => problems.length > 0), mode === "loopback", mode);
  }
});
