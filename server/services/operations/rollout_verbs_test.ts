// SPDX-License-Identifier: AGPL-3.0-or-later

import type { MessageInitShape } from "@bufbuild/protobuf";
import { deepStrictEqual, match, rejects, strictEqual } from "node:assert/strict";
import { peekHolds } from "../../../controllers/shared/holds.ts";
import { refOf } from "../../../lib/cosi/resource.ts";
import { listResources, putResource } from "../../../lib/cosi/typed.ts";
import { RolloutOperationSchema } from "../../../proto/gen/batuta/change_set_pb.ts";
import { RiskVerdict } from "../../../proto/gen/batuta/risk_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { ANNOTATION_MAY_LEAVE, LABEL_CLUSTER } from "../../../resources/labels.ts";
import { listHolds } from "../../../resources/maintenance/hold.ts";
import { ClusterRiskStatus, RiskAcknowledgement } from "../../../resources/risk/risk.ts";
import { ROLLOUT_VERBS } from "../../../resources/rollout/verbs.ts";
import { refusalOf, startOperations } from "./testing_run.ts";

const SPEC = { talosVersion: "1.12.9", kubernetesVersion: "1.34.1" };

async function start() {
  const site = await startOperations();
  const addCluster = (id: string) =>
    putResource(site.state, Cluster, { id, spec: SPEC, labels: { env: "prod" } });
  for (const id of ["a", "other"]) await addCluster(id);
  return {
    ...site,
    addCluster,
    async verb(
      value: MessageInitShape<typeof RolloutOperationSchema>,
      account?: string,
    ): Promise<string> {
      const reply = await site.run({ operation: { case: "rollout", value } }, account);
      strictEqual(refusalOf(reply), "");
      return reply.plan?.preview?.actions.map(({ text }) => text).join("\n") ?? "";
    },
    holdsOf: (id: string, action: "start" | "repair" | "startOperation" | "sync" = "start") =>
      listHolds(peekHolds(site.state, id), action, { nowMs: Date.now() }).map(({ blocker }) =>
        blocker.message
      ),
  };
}

Deno.test("the global pause holds a later cluster, and its end lifts no other pause", async () => {
  await using site = await start();
  await site.verb({ verb: "Pause", target: " A ", reason: "sale" });
  await site.verb({ verb: "pause", all: true, reason: "outage" });
  await site.addCluster("later");
  for (const action of ["start", "repair", "startOperation", "sync"] as const) {
    deepStrictEqual(site.holdsOf("later", action), [
      "all clusters are paused by admin@example.org: outage",
    ]);
  }
  match(await site.verb({ verb: "resume", target: "later" }), /Still held.*resume --all/);
  match(await site.verb({ verb: "resume", all: true }), /Still held in a: .*sale/);
  deepStrictEqual([site.holdsOf("a"), site.holdsOf("later")], [[
    "the cluster is paused by admin@example.org: sale",
  ], []]);
  match(await site.verb({ verb: "resume", all: true }), /no global pause/);
});

Deno.test("a verb needs the Operator role on each of its clusters", async () => {
  await using site = await start();
  const denied = { code: "permissionDenied" };
  for (const verb of ROLLOUT_VERBS) {
    await rejects(site.verb({ verb, target: "a" }, "reader"), denied);
    await rejects(site.verb({ verb, target: "a/patch" }, "reader"), denied);
    await rejects(site.verb({ verb, target: "a" }, "other"), /existing clusters: other\./);
  }
  await rejects(site.verb({ verb: "pause", all: true }, "other"), denied);
  await site.verb({ verb: "pause", selector: "env=prod" }, "other");
  deepStrictEqual([site.holdsOf("a").length, site.holdsOf("other").length], [0, 1]);
});

Deno.test("a verb refuses an unclear request", async () => {
  await using site = await start();
  await rejects(site.verb({ verb: "pause" }), /name a cluster/);
  await rejects(site.verb({ verb: "pause", selector: "env=dev" }), /no cluster matches/);
  await rejects(site.verb({ verb: "pause", target: "a", all: true }), /only one of/);
  await rejects(site.verb({ verb: "pause", target: "a", reason: "a\nb" }), /one line/);
  await rejects(site.verb({ verb: "undo", all: true }), /only pause and resume/);
  await rejects(site.verb({ verb: "undo", target: "a" }), /has no rollout/);
});

Deno.test("skip and resume say that a machine is leaving, and what keeps it", async () => {
  await using site = await start();
  const labels = { [LABEL_CLUSTER]: "a" };
  for (const [id, annotations] of [["w1", {}], ["w2", { [ANNOTATION_MAY_LEAVE]: "" }]] as const) {
    await putResource(site.state, MachineSetNode, { id, labels, annotations, spec: {} });
    await site.state.teardown(refOf(MachineSetNode, id));
  }
  for (const verb of ["skip", "resume"]) {
    await rejects(site.verb({ verb, target: "w1" }), /is leaving.*machine wipe w1 --cancel" keeps/);
    await rejects(site.verb({ verb, target: "w2" }), /is leaving.*can no longer be canceled/);
  }
});

Deno.test("approving a cluster accepts no loss of data", async () => {
  await using site = await start();
  const [harmless, lossy] = ["a-0000000001", "a-0000000002"];
  const setRisk = (id: string, code: string) =>
    putResource(site.state, ClusterRiskStatus, {
      id: "a",
      spec: { risks: [{ id, code, verdict: RiskVerdict.UNACKNOWLEDGED }] },
    });
  const accepted = () =>
    listResources(site.state, RiskAcknowledgement).map(({ metadata }) => metadata.id);
  await setRisk(harmless, "ChangeUntested");
  await site.verb({ verb: "approve", target: "a" });
  await setRisk(lossy, "InstallDiskHasData");
  await rejects(site.verb({ verb: "approve", selector: "env" }), /data would be lost/);
  deepStrictEqual(accepted(), [harmless]);
  await site.verb({ verb: "approve", target: lossy });
  deepStrictEqual(accepted(), [harmless, lossy]);
});
