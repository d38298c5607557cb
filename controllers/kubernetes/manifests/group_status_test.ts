// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok, strictEqual } from "node:assert/strict";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import { KubernetesManifestGroupSpec_Mode as Mode } from "../../../proto/gen/omni/specs_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import {
  KubernetesManifestGroup,
  KubernetesManifestGroupStatus,
} from "../../../resources/kubernetes/manifests.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { planManifestGroup } from "./group_status.ts";

const labels = { [LABEL_CLUSTER]: "c" };
const JOB = { group: "batch", kind: "Job", namespace: "default", name: "seed", state: "applied" };

function group(id: string, phase: "running" | "tearingDown" = "running") {
  return fakeResource(KubernetesManifestGroup, id, { mode: Mode.ONE_TIME }, { labels, phase });
}

function status(id: string) {
  return fakeResource(KubernetesManifestGroupStatus, id, { objects: [JOB] }, { labels });
}

/** The facts of a cluster whose Kubernetes API is down. */
const FACTS = {
  kubernetes: undefined,
  cluster: fakeResource(Cluster, "c", {}),
  holds: {},
  balancer: undefined,
  target: undefined,
  secrets: [],
  nowMs: 0,
  risks: [],
  acceptance: { cluster: "c", acknowledged: [] },
};

Deno.test("a one-time group that moves in its template keeps its list of applied objects", () => {
  const [old, moved] = [group("200-cluster-c-seed", "tearingDown"), group("201-cluster-c-seed")];
  const current = status(old.metadata.id);
  const facts = { ...FACTS, groups: [old, moved], statuses: [current] };

  const kept = planManifestGroup(old, { ...facts, current });
  ok(kept.kind === "write" && kept.action === undefined);
  deepStrictEqual(kept.spec.objects, current.spec.objects);

  const inherited = planManifestGroup(moved, { ...facts, current: undefined });
  ok(inherited.kind === "write" && inherited.action === undefined);
  deepStrictEqual(inherited.spec.objects, current.spec.objects);

  const statuses = [current, status(moved.metadata.id)];
  strictEqual(planManifestGroup(old, { ...facts, statuses, current }).kind, "destroy");
});

Deno.test("a one-time group with another name inherits nothing", () => {
  const [old, other] = [group("200-cluster-c-seed"), group("201-cluster-c-seed-again")];
  const facts = { ...FACTS, groups: [old, other], statuses: [status(old.metadata.id)] };
  strictEqual(planManifestGroup(other, { ...facts, current: undefined }).kind, "wait");
});
