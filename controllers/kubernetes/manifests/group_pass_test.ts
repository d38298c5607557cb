// SPDX-License-Identifier: AGPL-3.0-or-later

import { create } from "@bufbuild/protobuf";
import { deepStrictEqual, doesNotMatch, fail, match } from "node:assert/strict";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import type { KubernetesTarget } from "../../../adapters/kubernetes/target.ts";
import { KubernetesManifestGroupStatusSpec_ItemSchema as ItemSchema } from "../../../proto/gen/batuta/kubernetes_upkeep_pb.ts";
import { ConfigSecret } from "../../../resources/config/config_secret.ts";
import { KubernetesManifestGroup } from "../../../resources/kubernetes/manifests.ts";
import { ANNOTATION_DRY_RUN, ANNOTATION_SECRETS } from "../../../resources/labels.ts";
import { type GroupPorts, syncManifestGroup } from "./group_pass.ts";

const DATA = "{apiVersion: v1, kind: ConfigMap, metadata: {name: m}, data: {a: $(secret:a)}}";
const VALUE = 'zq9wk4 "new"\nline';

/** Makes a dry run against a cluster that has the earlier value and quotes what it receives. */
async function dryRun(annotations: Record<string, string>) {
  const sent: unknown[] = [];
  const ports: GroupPorts = {
    manifestText: ({ spec }) => spec.data,
    manifests: {
      async *sync(_target, manifests) {
        for (const { object: after, ...ref } of manifests) {
          sent.push({ ...after.data as object });
          const error = `invalid: ${JSON.stringify(after.data)}`;
          yield { ref, change: "applied", before: { data: { a: "zq9wk4-old" } }, after, error };
        }
        throw new Error(`stopped at ${VALUE}`);
      },
    },
  };
  const group = fakeResource(KubernetesManifestGroup, "g", { data: DATA }, {
    annotations: { ...annotations, [ANNOTATION_DRY_RUN]: "" },
  });
  const secrets = [
    fakeResource(ConfigSecret, "c/a", { value: VALUE, previousValues: ["zq9wk4-old"] }),
  ];
  const pass = { target: {} as KubernetesTarget, previous: [], groups: [group], secrets };
  const status = await syncManifestGroup(group, pass, ports, new AbortController().signal);
  doesNotMatch(JSON.stringify(status), /zq9wk4/);
  match(status.objects[0]?.error ?? "", /^invalid: /);
  return sent;
}

Deno.test("a manifest gets only the secrets that its group lists, and no status shows them", async () => {
  deepStrictEqual(await dryRun({ [ANNOTATION_SECRETS]: "a" }), [{ a: VALUE }]);
  deepStrictEqual(await dryRun({}), [{ a: "$(secret:a)" }]);
});

Deno.test("references that aliases multiply beyond the limit stop a group before its sync", async () => {
  const data = `{apiVersion: v1, kind: List2, metadata: {name: m}, a: &a "${
    "$(secret:a)".repeat(10)
  }", b: [${"*a,".repeat(10)}]}`;
  const annotations = { [ANNOTATION_SECRETS]: "a" };
  const group = fakeResource(KubernetesManifestGroup, "g", { data }, { annotations });
  const secrets = [fakeResource(ConfigSecret, "c/a", { value: "z".repeat(64 << 10) })];
  const { error } = await syncManifestGroup(
    group,
    { target: {} as KubernetesTarget, previous: [], groups: [group], secrets },
    { manifestText: () => data, manifests: { sync: () => fail("the group was applied") } },
    new AbortController().signal,
  );
  match(error, /expand to more than 4 MiB/);
});

Deno.test("a group has no consent for a claim that its plan called kept, and reports it", async () => {
  const ref = { group: "", kind: "PersistentVolumeClaim", namespace: "x", name: "db" };
  const group = fakeResource(KubernetesManifestGroup, "g", { data: "" });
  const ports: GroupPorts = {
    manifestText: () => "",
    manifests: {
      async *sync(_target, _manifests, { mayLoseData }) {
        yield mayLoseData?.(ref)
          ? { ref, change: "deleted" }
          : { ref, change: "none", keptFor: "data" };
      },
    },
  };
  const keptAfter = async (isKept: boolean) => {
    const previous = [create(ItemSchema, { ...ref, state: "applied", isKept })];
    const pass = { target: {} as KubernetesTarget, previous, groups: [group], secrets: [] };
    const { objects, kept } = await syncManifestGroup(group, pass, ports, AbortSignal.any([]));
    deepStrictEqual(objects, []);
    return kept;
  };
  deepStrictEqual(await keptAfter(true), ["PersistentVolumeClaim/x/db holds data"]);
  deepStrictEqual(await keptAfter(false), []);
});
