// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { refOf } from "../../../lib/cosi/resource.ts";
import { type Harness, startHarness } from "../../../lib/cosi/testing.ts";
import {
  ClusterMachineRequestStatusSpec_Stage as Stage,
  MachineRequestStatusSpec_Stage as RequestStage,
} from "../../../proto/gen/omni/specs_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import {
  ANNOTATION_CLUSTER_LOCKED,
  ANNOTATION_MACHINE_LOCKED,
  LABEL_CLUSTER,
  LABEL_INFRA_PROVIDER_ID,
} from "../../../resources/labels.ts";
import { Link } from "../../../resources/link/link.ts";
import {
  ClusterMachineRequestStatus,
  MachineRequest,
  MachineRequestStatus,
} from "../../../resources/provider/machine_request.ts";
import { clusterMachineRequestStatusController } from "./cluster_machine_request_status.ts";

const CONTROLLER = "provider.ClusterMachineRequestStatusController";
const MACHINE = "1d4f0c6e-0000-4000-8000-000000000001";
const LABELS = { labels: { [LABEL_CLUSTER]: "c" } };

function startRequestHarness(): Harness {
  const harness: Harness = startHarness(
    clusterMachineRequestStatusController({
      teardown: {
        tearDown: async (type, ids, { owner = "" }) => {
          const state = await harness.state();
          for (const id of ids) await state.teardown(refOf(type, id), { owner });
        },
      },
    }),
    { destroys: [MachineRequest] },
  );
  return harness;
}

async function createRequest(harness: Harness): Promise<void> {
  await harness.create(MachineRequest, "one", {}, { labels: { [LABEL_INFRA_PROVIDER_ID]: "p" } });
  await harness.create(MachineRequestStatus, "one", {
    id: MACHINE,
    stage: RequestStage.PROVISIONED,
  });
  await harness.eventually(
    ClusterMachineRequestStatus,
    "one",
    ({ spec }) => deepStrictEqual([spec.machineUuid, spec.stage], [MACHINE, Stage.PROVISIONED]),
  );
}

Deno.test("a machine leaves its cluster before its provider may destroy it", async () => {
  await using harness = startRequestHarness();
  await harness.create(ClusterMachine, MACHINE, {}, LABELS);
  // A machine set has allocated the machine from its class.
  const node = { ...LABELS, finalizers: ["test"], owner: "cluster.MachineSetNodeController" };
  await harness.create(MachineSetNode, MACHINE, {}, node);
  await createRequest(harness);
  await harness.teardown(MachineRequest, "one");
  await harness.eventually(
    MachineSetNode,
    MACHINE,
    ({ metadata }) => strictEqual(metadata.phase, "tearingDown"),
  );
  await harness.eventuallyWaits(
    CONTROLLER,
    "one",
    ({ code }) => match(code, /^WaitingToDeprovision$/),
  );
  const held = [
    await harness.find(MachineRequest, "one"),
    await harness.find(MachineRequestStatus, "one"),
  ];
  deepStrictEqual(held.map((each) => each?.metadata.finalizers), [[CONTROLLER], [CONTROLLER]]);
});

Deno.test("a request whose machine is in no cluster is deleted at once", async () => {
  await using harness = startRequestHarness();
  await createRequest(harness);
  await harness.teardown(MachineRequest, "one");
  await harness.eventuallyGone(MachineRequest, "one");
  await harness.eventuallyGone(ClusterMachineRequestStatus, "one");
  deepStrictEqual((await harness.find(MachineRequestStatus, "one"))?.metadata.finalizers, []);
});

for (const lock of [ANNOTATION_CLUSTER_LOCKED, ANNOTATION_MACHINE_LOCKED]) {
  Deno.test(`a request that is removed waits for ${lock}`, async () => {
    await using harness = startRequestHarness();
    const annotations = { [lock]: "" };
    await harness.create(Cluster, "c", {}, { annotations });
    await harness.create(MachineSetNode, MACHINE, {}, { ...LABELS, annotations });
    await createRequest(harness);
    await harness.teardown(MachineRequest, "one");
    await harness.eventuallyWaits(CONTROLLER, "one", ({ reason }) => match(reason, /is locked/));
    strictEqual((await harness.find(MachineSetNode, MACHINE))?.metadata.phase, "running");
  });
}

const REMOVALS = [
  [MachineRequestStatus, "p", "tearingDown"],
  [MachineRequestStatus, "", "running"],
  [MachineRequestStatus, "other", "running"],
  [MachineRequest, "", "tearingDown"],
  [MachineRequest, "other", "running"],
] as const;

for (const [removed, provider, phase] of REMOVALS) {
  Deno.test(`a node of provider "${provider}" is ${phase} when ${removed.type} of "p" go`, async () => {
    await using harness = startRequestHarness();
    await createRequest(harness);
    const labels: Record<string, string> = provider ? { [LABEL_INFRA_PROVIDER_ID]: provider } : {};
    await harness.create(Link, MACHINE, {}, { labels });
    await harness.create(MachineSetNode, MACHINE, {}, { ...LABELS, finalizers: ["test"] });
    await harness.teardown(removed, "one");
    const expected = phase === "running"
      ? /did not join with the token of provider "p"/
      : /must leave/;
    await harness.eventuallyWaits(CONTROLLER, "one", ({ reason }) => match(reason, expected));
    await harness.eventually(
      MachineSetNode,
      MACHINE,
      ({ metadata }) => strictEqual(metadata.phase, phase),
    );
  });
}

Deno.test("a provider's last error is kept during retries, with its token redacted", async () => {
  await using harness = startRequestHarness();
  await createRequest(harness);
  const errorAfter = async (stage: RequestStage, error = "") => {
    await harness.update(MachineRequestStatus, "one", { stage, error });
    await harness.settled();
    return (await harness.find(ClusterMachineRequestStatus, "one"))?.spec.error ?? "";
  };
  const shown = await errorAfter(RequestStage.FAILED, "too long: grpc://a?jointoken=secret");
  match(shown, /^too long(?!.*secret)/);
  strictEqual(await errorAfter(RequestStage.PROVISIONING), shown);
  strictEqual(await errorAfter(RequestStage.PROVISIONED), "");
});
