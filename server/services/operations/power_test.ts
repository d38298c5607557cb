// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, rejects } from "node:assert/strict";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { systemClock } from "../../../lib/base/clock.ts";
import { HEALTHY_KUBERNETES, HEALTHY_TALOS } from "../../../controllers/safety/evidence/testing.ts";
import { refOf } from "../../../lib/cosi/resource.ts";
import { peekResource, putResource } from "../../../lib/cosi/typed.ts";
import { MachineOperationService } from "../../../proto/gen/batuta/operations_pb.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import { ClusterBootstrapStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterSecret } from "../../../resources/cluster/cluster_identity.ts";
import { LoadBalancerConfig } from "../../../resources/cluster/cluster_endpoint.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import {
  LABEL_CACHED_MACHINE,
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
} from "../../../resources/labels.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { DisruptionRequest } from "../../../resources/maintenance/disruption.ts";
import { Link } from "../../../resources/link/link.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import { TalosMachineStatus } from "../../../resources/talos_cache/runtime.ts";
import { TalosSessionStatus } from "../../../resources/talos/talos_session.ts";
import { createClient } from "../../../lib/rpc/client.ts";
import { parseContract } from "../../../talos/config/contract.ts";
import { bundleToJson, generateBundle } from "../../../talos/config/secrets/bundle.ts";
import { startAuthTestServer } from "../../api/testing_auth_server.ts";
import type { OperationParts } from "./operation.ts";
import { createOperationService } from "./service.ts";

const idOf = (number: number): string => `1d4f0c6e-0000-4000-8000-00000000000${number}`;
const NUMBERS = [1, 2, 3];

interface Site {
  readonly rebooted: string[];
  /** The numbers of the machines whose API server is healthy. */
  readonly serving: number[];
  /** Called for each `/readyz` request. */
  readonly onProbe?: () => void;
  readonly clock: OperationParts["clock"];
}

/** Three control planes with a healthy etcd. */
function createPorts(
  { rebooted, serving, onProbe, clock }: Site,
): Omit<OperationParts, "state" | "authorizer" | "policy"> {
  const member = { hostname: "", isLearner: false, peerUrls: [] };
  return {
    proxy: { tell: (_call, id) => Promise.resolve(void rebooted.push(id)) },
    connections: { use: () => Promise.reject(new Error("No connection is expected")) },
    talos: {
      ...HEALTHY_TALOS,
      readDisks: () => Promise.resolve([]),
      etcdMembers: () => Promise.resolve(NUMBERS.map((id) => ({ ...member, id: BigInt(id) }))),
      etcdStatus: ({ machineId }) =>
        Promise.resolve({
          memberId: BigInt(machineId.slice(-1)),
          leader: 1n,
          isLearner: false,
          errors: [],
        }),
    },
    kubernetes: {
      ...HEALTHY_KUBERNETES,
      setUnschedulable: () => Promise.resolve(),
      find: () => Promise.resolve(undefined),
      health: ({ endpoints }) => {
        onProbe?.();
        return Promise.resolve({
          isReady: serving.some((number) => endpoints.includes(`[fdae::${number}]:6443`)),
          reason: "refused",
        });
      },
    },
    clock,
  };
}

async function startCluster(cleanup: AsyncDisposableStack, site: Site) {
  const gated = cleanup.use(startAuthTestServer({
    extend: (policy, parts) => ({
      policy,
      services: [createOperationService({ ...parts, ...createPorts(site), policy })],
    }),
  }));
  const { state } = gated;
  const bundle = await generateBundle({ contract: parseContract("v1.6"), nowMs: Date.now() });
  const data = new TextEncoder().encode(bundleToJson(bundle));
  const endpoints = NUMBERS.map((number) => `[fdae::${number}]:6443`);
  await putResource(state, ClusterSecret, { id: "a", spec: { data } });
  await putResource(state, LoadBalancerConfig, { id: "a", spec: { endpoints } });
  await putResource(state, ClusterBootstrapStatus, { id: "a", spec: { bootstrapped: true } });
  for (const number of NUMBERS) {
    const id = idOf(number);
    const labels = { [LABEL_CLUSTER]: "a", [LABEL_CONTROL_PLANE_ROLE]: "" };
    const spec = { managementAddress: `fdae::${number}`, connected: true };
    await putResource(state, MachineSetNode, { id, spec: {}, labels });
    await putResource(state, ClusterMachine, { id, spec: {}, labels });
    await putResource(state, Link, { id, spec: { nodePublicKey: "boot" } });
    await putResource(state, Machine, { id, spec });
    await putResource(state, TalosSessionStatus, { id, spec: { connected: true, boot: "boot" } });
    await putResource(state, TalosMachineStatus, {
      id: `${id}/machine`,
      spec: { stage: Stage.MACHINE_STAGE_RUNNING, status: { ready: true } },
      labels: { [LABEL_CACHED_MACHINE]: id },
    });
  }
  const { channel } = await gated.as("operator@example.com", "Operator");
  return { state, operations: createClient(MachineOperationService, channel) };
}

Deno.test("a reboot of the last healthy API server is refused unless it is forced", async () => {
  const rebooted: string[] = [];
  await using cleanup = new AsyncDisposableStack();
  const { operations } = await startCluster(cleanup, {
    rebooted,
    serving: [1],
    clock: systemClock,
  });
  await rejects(operations.reboot({ machine: idOf(1) }), /only healthy API server.*--force/);
  const { effects } = await operations.reboot({ machine: idOf(2), dryRun: true });
  match(effects.join(), /etcd keeps its quorum/);
  deepStrictEqual(rebooted, []);
  await operations.reboot({ machine: idOf(1), force: true });
  deepStrictEqual(rebooted, [idOf(1)]);
});

Deno.test("the API server of a leaving control plane does not allow a reboot", async () => {
  for (const type of [MachineSetNode, ClusterMachine]) {
    await using cleanup = new AsyncDisposableStack();
    const site = { rebooted: [], serving: [1, 2], clock: systemClock };
    const { state, operations } = await startCluster(cleanup, site);
    const request = { machine: idOf(1), dryRun: true };
    await operations.reboot(request);
    await state.teardown(refOf(type, idOf(2)));
    await rejects(operations.reboot(request), /only healthy API server.*2: it is leaving/);
  }
});

Deno.test("a machine that Talos reports ready is healthy only after its API server is stable", async () => {
  await using cleanup = new AsyncDisposableStack();
  let nowMs = 0;
  let probes = 0;
  const onProbe = () => void probes++;
  const site = { rebooted: [], serving: [1], onProbe, clock: { nowMs: () => nowMs } };
  const { operations } = await startCluster(cleanup, site);
  const checkAfter = (ms: number, tolerated: string[] = []) => {
    nowMs += ms;
    return operations.checkHealth({ machine: idOf(2), tolerated });
  };
  const { failing, reason } = await checkAfter(0);
  deepStrictEqual(failing, ["kube-apiserver-readyz"]);
  deepStrictEqual(probes, 1, "one call collects the evidence once");
  match(reason, /fails \/readyz/);
  deepStrictEqual((await checkAfter(60_000)).passed, false);
  await checkAfter(0, failing);
  deepStrictEqual((await checkAfter(60_000, failing)).passed, true);
  site.serving.push(2);
  match((await checkAfter(1_000)).reason, /stabilization period/);
  deepStrictEqual((await checkAfter(25_000)).passed, true);
});

Deno.test("a refusal says so if a control plane answers but counts as down", async () => {
  await using cleanup = new AsyncDisposableStack();
  const { operations } = await startCluster(cleanup, {
    rebooted: [],
    serving: [1, 2, 3],
    clock: systemClock,
  });
  await operations.reboot({ machine: idOf(2), force: true });
  await rejects(
    operations.reboot({ machine: idOf(3), dryRun: true }),
    /with 1 of 3 members, while a rollout or a reboot of another control plane/,
  );
});

Deno.test("a pause that only a jump of the clock has ended still refuses a reboot", async () => {
  await using cleanup = new AsyncDisposableStack();
  const clock = { ...systemClock, jumpMs: () => 7_200_000 };
  const site = { rebooted: [], serving: NUMBERS, clock };
  const { state, operations } = await startCluster(cleanup, site);
  const pause = { until: timestampFromMs(clock.nowMs() - 3_600_000) };
  await putResource(state, ClusterMaintenance, { id: "a", spec: { pause } });
  await rejects(operations.reboot({ machine: idOf(1) }), /paused.*--now/);
  await operations.reboot({ machine: idOf(1), now: true });
  const request = peekResource(state, DisruptionRequest, idOf(1));
  deepStrictEqual(request?.spec.respectedPauses, ["globalPause"]);
});
