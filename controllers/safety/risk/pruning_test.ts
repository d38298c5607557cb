// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, notStrictEqual, strictEqual } from "node:assert/strict";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import {
  formatObjectName,
  hasKeepPolicy,
  parseManifests,
} from "../../../lib/lang/yaml/manifests.ts";
import { KubernetesManifestGroupSpec_Mode as Mode } from "../../../proto/gen/omni/specs_pb.ts";
import {
  KubernetesManifestGroup,
  KubernetesManifestGroupStatus,
  type ManifestGroup,
} from "../../../resources/kubernetes/manifests.ts";
import { ANNOTATION_DRY_RUN } from "../../../resources/labels.ts";
import { findPruning } from "./pruning.ts";

const object = (kind: string, name: string, namespace = "", apiVersion = "v1") =>
  JSON.stringify({ apiVersion, kind, metadata: { name, ...namespace && { namespace } } });
const NAMESPACE = object("Namespace", "data");
const CLAIM = object("PersistentVolumeClaim", "db", "data");
const CRD = object("CustomResourceDefinition", "a.example.com", "", "apiextensions.k8s.io/v1");
const [A, B, C] = [
  object("ConfigMap", "a", "x"),
  object("ConfigMap", "b", "x"),
  object("Secret", "c", "x"),
];
const ID = "200-cluster-c-app";

function group(
  objects: string[],
  metadata: Parameters<typeof fakeResource>[3] = {},
  id = ID,
  mode = Mode.FULL,
) {
  return fakeResource(
    KubernetesManifestGroup,
    id,
    { mode, data: objects.join("\n---\n") },
    metadata,
  );
}

function pruning(applied: string[], next: ManifestGroup, ...others: ManifestGroup[]) {
  const objects = parseManifests(applied.join("\n---\n"))
    .map(({ group, kind, namespace, name, object }) => ({
      group,
      kind,
      namespace,
      name,
      state: "applied",
      isKept: hasKeepPolicy(object),
    }));
  const status = fakeResource(KubernetesManifestGroupStatus, ID, { objects });
  return findPruning(next, status, others, ({ spec }) => spec.data);
}

const lossOf = (...args: Parameters<typeof pruning>): string =>
  pruning(...args).risks.map(({ reason }) => reason.message).join();
const DELETED = group([A], { phase: "tearingDown" });

Deno.test("pruning data, or everything in a group, is a risk that names the objects", () => {
  match(lossOf([NAMESPACE, A], group([A])), /cluster-c-app would delete Namespace\/data,/);
  match(lossOf([NAMESPACE, CLAIM], group([NAMESPACE])), /delete PersistentVolumeClaim\/data\/db,/);
  match(lossOf([CRD, A], group([A])), /CustomResourceDefinition\/a.example.com/);
  match(lossOf([A], group([])), /all its objects: ConfigMap\/x\/a$/);
  match(lossOf([A, B], group([C])), /all its objects/);
  match(lossOf([NAMESPACE, A], DELETED), /Namespace\/data/);
  match(lossOf([A], DELETED, group([], {}, "201-cluster-c-app")), /all its objects/);
});

Deno.test("other pruning is no risk, and objects that stay are not pruned", () => {
  const { objects, risks } = pruning([A, B], group([A]));
  deepStrictEqual([objects.map(formatObjectName), risks], [["ConfigMap/x/b"], []]);
  strictEqual(lossOf([A], group([B])) + lossOf([A, B], DELETED), "");
  for (
    const stays of [
      pruning([NAMESPACE, CLAIM], group([CLAIM])),
      pruning([NAMESPACE, A], group([]), group([NAMESPACE, A], {}, "other")),
      pruning([object("Namespace", "kube-system"), A], group([A])),
      pruning([NAMESPACE], group([], {}, ID, Mode.ONE_TIME)),
      pruning([NAMESPACE], group([], { annotations: { [ANNOTATION_DRY_RUN]: "" } })),
      pruning([NAMESPACE], group(["{not a manifest"])),
    ]
  ) deepStrictEqual(stays, { objects: [], kept: [], risks: [] });
});

Deno.test("a risk keeps its identity while objects disappear, but not for other content", () => {
  const changeOf = (...args: Parameters<typeof pruning>) => pruning(...args).risks[0]?.change;
  const first = changeOf([NAMESPACE, CLAIM, A], group([A]));
  strictEqual(changeOf([NAMESPACE, A], group([A])), first);
  notStrictEqual(changeOf([NAMESPACE, A], group([])), first);
});

Deno.test("an object with Helm's keep policy, and its namespace, are no deletion and no risk", () => {
  const keptClaim = CLAIM.replace('"name"', '"annotations":{"helm.sh/resource-policy":"keep"},$&');
  const { objects, kept, risks } = pruning([NAMESPACE, keptClaim, A, B], group([A]));
  deepStrictEqual(
    [objects.map(formatObjectName), kept.map(formatObjectName), risks],
    [["ConfigMap/x/b"], ["PersistentVolumeClaim/data/db"], []],
  );
});
