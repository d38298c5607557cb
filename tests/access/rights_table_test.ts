// SPDX-License-Identifier: AGPL-3.0-or-later

// Tests authorization over gRPC for every resource type, verb, role and port mode, and for every
// API method.

import { deepEqual, equal, ok } from "node:assert/strict";
import type { Enrolled } from "../../access/accounts/testing.ts";
import { ManagementService } from "../../proto/gen/omni/management_pb.ts";
import { State as StateService } from "../../proto/gen/cosi/resource_pb.ts";
import { refOf, type ResourceType } from "../../lib/cosi/resource.ts";
import { draftOf, newMetadata, putResource } from "../../lib/cosi/typed.ts";
import { type Role, ROLES } from "../../resources/auth/roles.ts";
import { ImportedClusterSecret } from "../../resources/cluster/cluster_identity.ts";
import { CATALOGUE } from "../../resources/catalogue.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { JoinTokenUsage } from "../../resources/link/join_token.ts";
import { Machine } from "../../resources/machine/machine.ts";
import { permissionsOf } from "../../resources/permissions.ts";
import { type Channel, createChannel, createClient } from "../../lib/rpc/client.ts";
import { Metadata } from "../../lib/rpc/grpc/metadata.ts";
import { dialTcp } from "../../lib/rpc/stream/tcp.ts";
import { isRemovable } from "../../server/api/removals.ts";
import {
  grant,
  outcomeOf,
  startAuthTestServer,
  type TestClient,
} from "../../server/api/testing_auth_server.ts";
import { type Connection, startSecured } from "../support/secured_server.ts";
import { MachineOperationService } from "../../proto/gen/batuta/operations_pb.ts";
import { MachineSet, MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { LABEL_CLUSTER, LABEL_MACHINE_SET, LABEL_WORKER_ROLE } from "../../resources/labels.ts";

const nameOf = (role: Role) =>
  role === "InfraProvider" ? "infra-provider:p" : `${role}@example.com`;
const reaches = (held: Role, wanted: Role) => ROLES.indexOf(held) >= ROLES.indexOf(wanted);
const shortName = ({ type }: ResourceType) => type.replace(/\.(omni|system|meta)\..*/, "");
const words = (text: string) => text.trim().split(/\s+/);

async function firstOf(replies: AsyncIterable<unknown>): Promise<void> {
  for await (const _ of replies) return;
}

/** One call per verb on a resource "x" that belongs to no cluster or provider. */
function attempts({ state, channel }: TestClient, type: ResourceType) {
  const ref = refOf(type, "x");
  const draft = draftOf(type, newMetadata(type, "x"), { spec: {} });
  return {
    get: () => state.get(ref),
    list: () => state.list(type),
    watch: () =>
      firstOf(
        createClient(StateService, channel).watch({ namespace: type.namespace, type: type.type }),
      ),
    create: () => state.create(draft),
    update: () => state.update(draft),
    teardown: () => state.teardown(ref),
    destroy: () => state.destroy(ref),
    teardownAndDestroy: () => state.teardownAndDestroy(ref),
  };
}

const isRead = (verb: string) => ["get", "list", "watch"].includes(verb);

function isServed(type: ResourceType, verb: string): boolean {
  if (isRead(verb)) return type.access !== "hidden";
  if (type === ImportedClusterSecret) return verb !== "update";
  return typeof type.access === "object" ||
    isRemovable(type) && !["create", "update"].includes(verb);
}

/** A signature covers the method and the second, but no resource, so the calls of a walk share it. */
function reusingSignatures(account: Enrolled): Enrolled {
  const signatures = new Map<string, Metadata>();
  const sign: Enrolled["sign"] = async (method, metadata) => {
    const key = JSON.stringify([Math.floor(Date.now() / 1000), method, metadata.toFields()]);
    const signed = signatures.get(key) ?? await account.sign(method, metadata);
    signatures.set(key, signed);
    return new Metadata([...signed.toFields()]);
  };
  return { ...account, sign };
}

async function walk(
  visitor: TestClient,
  refusal: string,
  may: (type: ResourceType, verb: string) => boolean | undefined,
): Promise<void> {
  const wrong: string[] = [];
  for (const type of CATALOGUE) {
    for (const [verb, attempt] of Object.entries(attempts(visitor, type))) {
      const outcome = await outcomeOf(attempt());
      const isAllowed = isServed(type, verb) && may(type, verb);
      const expected = isAllowed === undefined
        ? [refusal, "notFound"]
        : isAllowed
        ? ["ok", "notFound", "invalidArgument", "phaseConflict", "conflict"]
        : [refusal];
      if (!expected.includes(outcome)) wrong.push(`${verb} ${type.type}: ${outcome}`);
    }
  }
  deepEqual(wrong, []);
}

for (const role of ROLES.filter((each) => each !== "InfraProvider")) {
  Deno.test(`${role} has exactly the permissions that each type declares`, async () => {
    await using server = startAuthTestServer();
    const visitor = server.connect(reusingSignatures(await server.as(nameOf(role), role)));
    await walk(
      visitor,
      "permissionDenied",
      (type, verb) => reaches(role, permissionsOf(type)[isRead(verb) ? "read" : "write"]),
    );
  });
}

Deno.test("a provider lists the types of its contract, and writes nothing that is not its own", async () => {
  const contract = words(
    `BMCConfigs ConfigPatchRequests InfraMachineRegistrations InfraMachineStatuses InfraMachines
    InfraProviderHealthStatuses InfraProviderStatuses InfraProviders MachineRequestStatuses
    MachineRequests ProviderJoinConfigs SiderolinkAPIConfigs`,
  );
  await using server = startAuthTestServer();
  await grant(server.state, ["infra-provider:p", "Admin", "x"]);
  const visitor = server.connect(
    reusingSignatures(await server.as("infra-provider:p", "InfraProvider")),
  );
  await walk(visitor, "permissionDenied", (type, verb) => {
    if (contract.includes(shortName(type))) return verb === "list" || verb === "watch" || undefined;
    return isRead(verb) && permissionsOf(type).read === "None" &&
      permissionsOf(type).provider !== undefined;
  });
});

Deno.test("unsigned access: none with accounts, full on loopback, limited on a public port", async () => {
  for (const mode of ["accounts", "loopback", "exposed"] as const) {
    await using server = startAuthTestServer({ mode });
    await walk(
      server.connect(),
      mode === "accounts" ? "unauthenticated" : "permissionDenied",
      (type) =>
        mode === "loopback" || mode === "exposed" && !permissionsOf(type).requiresAuthIfPublic,
    );
  }
});

Deno.test("the types that matter most have the permissions that the manual lists", () => {
  const table = {
    "Admin Admin":
      "Users Identities PublicKeys AccessPolicies ServiceAccountStatuses ProviderJoinConfigs EtcdBackupS3Configs",
    "Operator Operator":
      "ConfigPatches ClusterMachineConfigPatches ConnectionParams InstallationMediaConfigs " +
      "JoinTokens JoinTokenStatuses JoinTokenUsages DefaultJoinTokens",
    "Reader Operator": "Clusters MachineSets MachineSetNodes MachineClasses MachineStatuses Links",
  };
  for (const [roles, names] of Object.entries(table)) {
    const types = CATALOGUE.filter((type) => words(names).includes(shortName(type)));
    deepEqual(
      types.map(permissionsOf).map(({ read, write }) => `${read} ${write}`),
      words(names).map(() => roles),
    );
  }
});

/** The roles that may call each method. Unlisted methods require the Operator role. */
const CALLERS: readonly [RegExp, readonly Role[]][] = [
  [/User|ServiceAccount/, ["Admin"]],
  [/^ReadAuditLog$/, ["Auditor", "Admin"]],
  [/FromRaw$|URL$/, ["InfraProvider", "Operator", "Admin"]],
  [/^ValidateJSONSchema$/, ["Reader", "Auditor", "Operator", "Admin"]],
  [/^(\w+config|GetSupportBundle|Kubernetes\w+|Machine\w+|ValidateConfig)$/, [
    "None",
    "Reader",
    "Auditor",
    "Operator",
    "Admin",
  ]],
];

/**
 * Sends an undecodable request: an authorized caller gets `invalidArgument`, and nothing changes.
 */
function tryCall(channel: Channel, path: string): Promise<string> {
  return outcomeOf(channel.rawCall(path, Uint8Array.of(0xff)));
}

Deno.test("each management method, under both service names, admits the roles in the table", async () => {
  await using server = await startSecured({ infraProviders: [{ id: "p" }] });
  await using exposed = startAuthTestServer({ mode: "exposed" });
  const [unsigned, remote] = [server.connect(), exposed.connect()];
  const clients = new Map<Role, Connection>();
  for (const role of ROLES) clients.set(role, await server.as(nameOf(role), role));
  for (const service of [ManagementService.typeName, "batuta.management.v1.ManagementService"]) {
    for (const { name } of ManagementService.methods) {
      const path = `/${service}/${name}`;
      const roles = CALLERS.find(([pattern]) => pattern.test(name))?.[1] ?? ["Operator", "Admin"];
      const expected = (isLetIn: boolean) => isLetIn ? "invalidArgument" : "permissionDenied";
      for (const [role, { channel }] of clients) {
        equal(await tryCall(channel, path), expected(roles.includes(role)), `${role} ${path}`);
      }
      equal(await tryCall(unsigned.channel, path), "unauthenticated", path);
      equal(
        await tryCall(remote.channel, path),
        expected(/FromRaw$|URL$|^MachineLogs$/.test(name)),
        path,
      );
    }
  }
});

Deno.test("methods open to every account reveal nothing of a cluster without a role on it", async () => {
  await using server = await startSecured();
  await putResource(server.state, Cluster, { id: "a", spec: {} });
  await grant(server.state, ["ci", "Admin", "b"]);
  const { management } = await server.as("ci", "None");
  const options = { metadata: { context: "a" } };
  const machine = { machineId: "1d4f0c6e-0000-4000-8000-000000000001" };
  await putResource(server.state, Machine, { id: machine.machineId, spec: {} });
  const calls = [
    () => management.kubeconfig({}, options),
    () =>
      management.kubeconfig({
        serviceAccount: true,
        serviceAccountUser: "u",
        serviceAccountTtl: { seconds: 60n },
      }, options),
    () => management.kubeconfig({ breakGlass: true }, options),
    () => management.talosconfig({}, options),
    () => management.talosconfig({ breakGlass: true }, options),
    () => firstOf(management.getSupportBundle({ cluster: "a" })),
    () => firstOf(management.machineLogs(machine)),
    () => management.machinePowerOff(machine),
  ];
  for (const call of calls) {
    const outcome = await outcomeOf(call());
    ok(["permissionDenied", "notFound"].includes(outcome), `${call}: ${outcome}`);
  }
});

Deno.test("a support bundle requires a cluster's Operator, and join tokens a server-wide Operator", async () => {
  await using server = await startSecured();
  await putResource(server.state, Cluster, { id: "a", spec: {} });
  await grant(server.state, ["owner", "Admin", "a"]);
  const [no, yes] = ["permissionDenied", "ok"];
  const rows = [["auditor", "Auditor", no, no], ["owner", "None", yes, no], [
    "operator",
    "Operator",
    yes,
    yes,
  ]] as const;
  for (const [name, role, bundle, tokens] of rows) {
    const { management, state } = await server.as(name, role);
    const outcomes = await Promise.all([
      Array.fromAsync(management.getSupportBundle({ cluster: "a" })),
      management.getMachineJoinConfig({}),
      state.list(JoinTokenUsage),
    ].map(outcomeOf));
    deepEqual(outcomes, [bundle, tokens, tokens], name);
  }
});

Deno.test("the machine API port serves neither state nor management, not even to an Admin", async () => {
  await using server = await startSecured();
  const { sign } = await server.as("admin@example.com", "Admin");
  const dial = (signal: AbortSignal) =>
    dialTcp({ hostname: "127.0.0.1", port: server.provisionPort, signal });
  const channel = createChannel({ dial, authority: "test", sign });
  try {
    for (const { parent, name } of [...StateService.methods, ...ManagementService.methods]) {
      equal(await tryCall(channel, `/${parent.typeName}/${name}`), "unimplemented");
    }
  } finally {
    channel.close();
  }
});

Deno.test("operations on a machine require the Operator role on its cluster", async () => {
  await using server = await startSecured();
  const machine = "1d4f0c6e-0000-4000-8000-000000000001";
  const labels = { [LABEL_CLUSTER]: "a", [LABEL_MACHINE_SET]: "a-w", [LABEL_WORKER_ROLE]: "" };
  await putResource(server.state, Cluster, { id: "a", spec: {} });
  await putResource(server.state, MachineSet, { id: "a-w", spec: {}, labels });
  await putResource(server.state, MachineSetNode, { id: machine, spec: {}, labels });
  await grant(server.state, ["owner", "Operator", "a"], ["neighbour", "Admin", "b"]);
  const clientOf = async (name: string, role: Role) =>
    createClient(MachineOperationService, (await server.as(name, role)).channel);
  for (const client of [await clientOf("reader", "Reader"), await clientOf("neighbour", "None")]) {
    for (const { localName } of MachineOperationService.methods) {
      equal(
        await outcomeOf(client[localName as "lock"]({ machine })),
        "permissionDenied",
        localName,
      );
    }
  }
  const owner = await clientOf("owner", "None");
  equal(await outcomeOf(owner.wipe({ machine, disks: ["vdb"] })), "permissionDenied");
  await owner.lock({ machine, dryRun: true });
  await owner.wipe({ machine, dryRun: true });
  await owner.lock({ machine: ` ${machine.toUpperCase()}` });
  equal(await outcomeOf(owner.wipe({ machine })), "failedPrecondition");
});
