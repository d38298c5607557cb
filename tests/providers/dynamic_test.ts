// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Tests the life cycle of a cluster whose machines are provisioned by a provider built on the
// public SDK, with authentication enabled.

import { deepStrictEqual, doesNotMatch, match, ok, rejects, strictEqual } from "node:assert/strict";
import { refOf } from "../../lib/cosi/resource.ts";
import {
  createResource,
  listResources,
  peekResource,
  removeResource,
  replaceResource,
} from "../../lib/cosi/typed.ts";
import { CloudProvider } from "../../proto/gen/autoscaler/externalgrpc_pb.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { MachineSet, MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import {
  ANNOTATION_REPLACE,
  LABEL_CLUSTER,
  LABEL_MACHINE_REQUEST,
  LABEL_MACHINE_SET,
  LABEL_WORKER_ROLE,
} from "../../resources/labels.ts";
import { Link } from "../../resources/link/link.ts";
import { ProviderJoinConfig } from "../../resources/link/join_config.ts";
import { MachineClass } from "../../resources/machine/machine.ts";
import { AUTOSCALER_PREFIX } from "../../resources/provider/autoscaling.ts";
import {
  ClusterMachineRequestStatus,
  ConfigPatchRequest,
  MachineRequest,
  MachineRequestSet,
  MachineRequestStatus,
} from "../../resources/provider/machine_request.ts";
import { InfraMachineRegistration } from "../../resources/provider/infra_machine.ts";
import {
  InfraProvider,
  InfraProviderCombinedStatus,
  InfraProviderStatus,
} from "../../resources/provider/infra_provider.ts";
import { ControllerWait } from "../../resources/system/controller_wait.ts";
import { createChannel, createClient } from "../../lib/rpc/client.ts";
import { dialTcp } from "../../lib/rpc/stream/tcp.ts";
import { grant } from "../../server/api/testing_auth_server.ts";
import { LabCloud } from "./lab_cloud.ts";
import { buildSdk, Program, providerTest, serveAnswers } from "./programs.ts";
import {
  createClusterOfClass,
  inSteps,
  type Site,
  startProviderServer,
  until,
  untilNone,
  untilReady,
} from "./site.ts";
import { unprotect } from "../support/unprotect.ts";

interface Run extends Site {
  readonly cloud: LabCloud;
  readonly provider: Program;
}

const WORKERS = "one-workers";

async function checksOrders({ server, admin, batuta }: Run): Promise<void> {
  await until(
    server.state,
    "a heartbeat",
    () => peekResource(server.state, InfraProviderCombinedStatus, "lab")?.spec.health?.connected,
  );
  match(await batuta("ctl provider list"), /lab +Lab +dynamic +(true|yes)/);
  const order = (providerData: string) =>
    createResource(admin.state, MachineClass, "lab", {
      spec: { autoProvision: { providerId: "lab", providerData } },
    });
  await rejects(order(""), /schema of provider "lab": it must have required property 'cores'/);
  await rejects(order('{"cores": 0}'), /\/cores must be >= 1/);
  await rejects(order("cores: ["), /must be JSON or YAML/);
  await order("\uFEFFcores: 2\r\n");
}

async function makesCluster({ server: { state }, admin, batuta, cloud }: Run): Promise<void> {
  cloud.outage = "no quota left";
  await createClusterOfClass(admin.state, "one");
  await until(
    state,
    "the error shows",
    () =>
      listResources(state, ControllerWait).filter(({ spec }) =>
        spec.reason.includes("no quota left")
      ).length >= 2,
  );
  match(
    await batuta("ctl provider status lab"),
    /one-control-planes-\w+ +provisioning .*no quota left/,
  );
  match(await batuta("ctl explain cluster one"), /no quota left/);
  cloud.outage = "";
  await untilReady(state, 1);
  strictEqual(cloud.made, 1);
  for (const [name, machine] of cloud.machines) {
    strictEqual(machine.view().hostname, name);
    strictEqual(
      peekResource(state, InfraMachineRegistration, machine.uuid)?.metadata
        .labels[LABEL_MACHINE_REQUEST],
      name,
    );
    await until(
      state,
      "the status names the machine",
      () => peekResource(state, MachineRequestStatus, name)?.spec.id.toLowerCase() === machine.uuid,
    );
  }
}

async function scales({ server, admin, start, cloud }: Run): Promise<void> {
  const [{ state }, id] = [server, WORKERS];
  const limits = Object.entries({ min: "0", max: "2", capacity: "cpu=2,memory=4Gi" });
  await createResource(admin.state, MachineSet, id, {
    labels: { [LABEL_CLUSTER]: "one", [LABEL_WORKER_ROLE]: "" },
    annotations: Object.fromEntries(
      limits.map(([name, value]) => [AUTOSCALER_PREFIX + name, value]),
    ),
    spec: { machineAllocation: { name: "lab" } },
  });
  const { serviceKey } = await server.as("scaler", "None");
  await grant(state, ["scaler", "Operator", "one"]);
  await using seam = start("ctl autoscaler one --listen 127.0.0.1:0", serviceKey);
  await until(state, "it listens", () => seam.output.includes("\n"));
  const port = Number(/127.0.0.1:(\d+) for one-workers/.exec(seam.output)?.[1]);
  ok(port, seam.output);
  using cleanup = new DisposableStack();
  const channel = createChannel({
    dial: (signal) => dialTcp({ hostname: "127.0.0.1", port, signal }),
    authority: "localhost",
  });
  cleanup.defer(() => channel.close());
  const scaler = createClient(CloudProvider, channel);
  strictEqual(
    (await scaler.nodeGroupTemplateNodeInfo({ id })).nodeBytes?.status?.allocatable.memory?.text,
    "4Gi",
  );
  await rejects(scaler.nodeGroupIncreaseSize({ id, delta: 3 }), /above its maximum of 2/);
  for (const size of [1, 2]) {
    await scaler.nodeGroupIncreaseSize({ id, delta: 1 });
    await untilReady(state, 1 + size);
  }
  const [plane = "", older = "", younger] = cloud.machines.keys();
  await scaler.refresh({});
  strictEqual((await scaler.nodeGroupForNode({ node: { name: plane } })).nodeGroup?.id, "");
  strictEqual((await scaler.nodeGroupForNode({ node: { name: older } })).nodeGroup?.id, id);
  await scaler.nodeGroupDeleteNodes({ id, nodes: [{ name: older }] });
  await until(state, "a request is gone", () => state.snapshot(MachineRequest).length === 2);
  deepStrictEqual([...cloud.machines.keys(), cloud.made], [plane, younger, 3]);
}

async function replaces({ server: { state }, admin, cloud }: Run): Promise<void> {
  const [node] = listResources(state, MachineSetNode, { [LABEL_MACHINE_SET]: WORKERS });
  ok(node);
  await replaceResource(admin.state, MachineSetNode, node, {
    spec: {},
    annotations: { [ANNOTATION_REPLACE]: "" },
  });
  await until(
    state,
    "it is forgotten",
    () => peekResource(state, Link, node.metadata.id) === undefined,
  );
  await untilReady(state, 2);
  deepStrictEqual([cloud.machines.size, cloud.made], [2, 4]);
}

async function replacesControlPlane({ server: { state }, batuta, cloud }: Run): Promise<void> {
  const [old = ""] = cloud.machines.keys();
  await batuta(`ctl provider delete lab --request ${old} --timeout 4m`);
  await untilReady(state, 1);
  deepStrictEqual([cloud.machines.has(old), cloud.made], [false, 2]);
}

async function removesCluster({ server: { state }, admin, batuta, cloud }: Run): Promise<void> {
  match(
    await batuta("ctl provider delete lab --force", 1),
    /still has machine classes \(lab\).*machine requests/,
  );
  await unprotect(admin.state, "one");
  await admin.state.teardown(refOf(Cluster, "one"));
  await untilNone(
    state,
    Cluster,
    MachineRequestSet,
    MachineRequest,
    MachineRequestStatus,
    ConfigPatch,
    Link,
    InfraMachineRegistration,
  );
  deepStrictEqual([cloud.machines.size, cloud.destroyedInUse], [0, []]);
  await removeResource(admin.state, MachineClass, "lab");
}

async function outlivesProvider(
  { server: { state }, admin, batuta, provider }: Run,
): Promise<void> {
  const spec = {
    providerId: "lab",
    machineCount: 2,
    talosVersion: "1.12.11",
    providerData: "cores: 1",
  };
  await createResource(admin.state, MachineRequestSet, "pool", { spec });
  await until(state, "both have joined", () => state.snapshot(Link).length === 2);
  await provider.kill();
  await admin.state.teardown(refOf(MachineRequestSet, "pool"));
  await untilNone(state, ClusterMachineRequestStatus);
  const advice = /batuta (ctl provider delete lab --request \S+ --force)/.exec(
    await batuta("ctl explain machinerequestset pool"),
  );
  match(await batuta(advice?.[1] ?? ""), /may still exist/);
  strictEqual(state.snapshot(MachineRequest).length, 1);
  match(await batuta("key provider lab"), /OMNI_SERVICE_ACCOUNT_KEY=/);
  await batuta("ctl provider delete lab --force");
  await untilNone(
    state,
    InfraProvider,
    InfraProviderStatus,
    InfraProviderCombinedStatus,
    ProviderJoinConfig,
    ConfigPatchRequest,
    ConfigPatch,
  );
  deepStrictEqual(
    (await admin.management.listServiceAccounts({})).serviceAccounts.map(({ name }) => name),
    ["admin"],
  );
}

const START = {
  "provider data is validated against its schema": checksOrders,
  "errors are shown, and the host name is applied": makesCluster,
};

// The SDK's main branch shares no compiled packages with the releases, so it is opt-in.
const NEWER = Deno.env.get("BATUTA_SDK") === "main" ? "main" : "1.9";

const RUNS = [
  [NEWER, "token", "user data", {
    ...START,
    "an autoscaler with a role on one cluster adds machines, and removes the one that it names":
      scales,
    "a replacement takes the UUID of a machine that is gone": replaces,
    "a deleted cluster leaves no resources": removesCluster,
  }],
  ["1.8", "uuid", "kernel arguments", {
    ...START,
    "the only control plane is destroyed after its successor has joined": replacesControlPlane,
    "a deleted cluster leaves no resources": removesCluster,
    "the requests of a dead provider can be force-removed one by one": outlivesProvider,
  }],
] as const;

for (const [release, binding, join, steps] of RUNS) {
  providerTest(`a provider on SDK ${release} that binds its machines by ${binding}`, async (t) => {
    const program = await buildSdk(release);
    await using cleanup = new AsyncDisposableStack();
    const site = await startProviderServer(cleanup);
    const cloud = cleanup.use(new LabCloud());
    const { url } = cleanup.use(serveAnswers(cloud.answers));
    const provider = cleanup.use(
      new Program([program, "dynamic"], {
        ...await site.register("lab"),
        SITE: url,
        BIND: binding,
        JOIN: join,
      }),
    );
    await inSteps(t, { ...site, cloud, provider }, steps);
    doesNotMatch(provider.output, /PermissionDenied|Unauthenticated/);
  });
}
