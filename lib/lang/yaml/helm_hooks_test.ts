// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { hasDeletePolicy, hooksOf, isHook } from "./helm_hooks.ts";
import { formatObjectName, parseManifests } from "./manifests.ts";

const MANIFESTS = parseManifests(
  [
    ["Pod", "b", "Pre-Install , pre-upgrade,", "10", "hook-failed, Hook-Succeeded"],
    ["Secret", "b", "pre-install", "10"],
    ["Secret", "a", "pre-install", "10"],
    ["Secret", "c", "pre-install", "9"],
    ["Secret", "d", "pre-install", "heavy"],
    ["Secret", "e", "pre-install", "-1"],
    ["Secret", "f", "pre-delete"],
    ["Secret", "g", "crd-install"],
  ].map(([kind, name, events, weight, policy]) => {
    const annotations = {
      "helm.sh/hook": events,
      "helm.sh/hook-weight": weight,
      "helm.sh/hook-delete-policy": policy,
    };
    return JSON.stringify({ apiVersion: "v1", kind, metadata: { name, annotations } });
  }).join("\n---\n"),
);

Deno.test("hooks run by weight, then by name, and a Pod after the objects with its name", () => {
  deepStrictEqual(
    hooksOf(MANIFESTS, "pre-install").map(formatObjectName),
    ["Secret/e", "Secret/d", "Secret/c", "Secret/a", "Secret/b", "Pod/b"],
  );
  deepStrictEqual(MANIFESTS.filter((each) => !isHook(each)).map(({ name }) => name), ["g"]);
});

Deno.test("before-hook-creation is the policy only of a hook that has no other", () => {
  const policies = ["before-hook-creation", "hook-succeeded", "hook-failed"] as const;
  deepStrictEqual(
    MANIFESTS.slice(0, 2).map((hook) => policies.map((policy) => hasDeletePolicy(hook, policy))),
    [[false, true, true], [true, false, false]],
  );
});
