// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { CodedError } from "../../base/errors.ts";
import { Secret } from "../../base/redact.ts";
import { seededRandom } from "../../base/testing_random.ts";
import { caseCount, SEED } from "../../base/testing_seed.ts";
import type { Tree } from "../../kubernetes/objects.ts";
import { pathOfCheck } from "../../resources/cluster/health_check_presets.ts";
import { objectChecksProblem, readObjectChecks, runObjectChecks } from "./object_checks.ts";

const TARGET = { cluster: "c", endpoints: [], authority: { crt: "", key: new Secret("") } };
const { signal } = new AbortController();

const CUSTOM = `- name: db
  apiVersion: apps/v1
  resource: statefulsets
  namespace: shop
  selector: app=db
  condition: object.status.readyReplicas == object.spec.replicas
`;

async function run(text: string, objects: readonly Tree[] | Error): Promise<string> {
  const list = () => objects instanceof Error ? Promise.reject(objects) : Promise.resolve(objects);
  return await runObjectChecks({ list }, TARGET, text, signal) ?? "passes";
}

Deno.test("the presets pass only for healthy objects", async () => {
  const phase = "Cluster in healthy state";
  const cases: readonly (readonly [string, Tree | undefined, boolean])[] = [
    ["rook-ceph", { ceph: { health: "HEALTH_OK" } }, true],
    ["rook-ceph", { phase: "Ready", ceph: { health: "HEALTH_WARN" } }, false],
    ["rook-ceph", undefined, false],
    ["longhorn", { state: "attached", robustness: "healthy" }, true],
    ["longhorn", { state: "detached", robustness: "unknown" }, true],
    ["longhorn", { state: "attached", robustness: "degraded" }, false],
    ["longhorn", { state: "attaching", robustness: "unknown" }, false],
    ["longhorn", { state: "detached", robustness: "faulted" }, false],
    ["cloudnative-pg", { phase, readyInstances: 3 }, true],
    ["cloudnative-pg", { phase, readyInstances: 2 }, false],
    ["cloudnative-pg", { phase: "Failing over", readyInstances: 3 }, false],
  ];
  for (const [preset, status, passes] of cases) {
    const object = { metadata: { name: "a" }, spec: { instances: 3 }, ...status && { status } };
    const result = await run(preset, [object]);
    strictEqual(result === "passes", passes, `${preset} ${JSON.stringify(status)}: ${result}`);
  }
});

Deno.test("a check names the objects that fail, and fails without any", async () => {
  const set = (name: string, app: string, readyReplicas: number) => ({
    metadata: { namespace: "shop", name, labels: { app } },
    spec: { replicas: 2 },
    status: { readyReplicas },
  });
  strictEqual(await run(CUSTOM, [set("a", "db", 2), set("b", "web", 0)]), "passes");
  match(await run(CUSTOM, [set("a", "db", 2), set("b", "db", 1)]), /"db" fails: .* shop\/b$/);
  match(await run(CUSTOM, [set("b", "web", 2)]), /no object of statefulsets matches/);
  match(await run("longhorn", new CodedError("notFound", "")), /has no resource volumes/);
  match(await run("longhorn", new CodedError("unavailable", "No answer")), /fails: No answer/);
  match(await run("lonhorn", []), /none of the presets/);
});

Deno.test("readObjectChecks() takes presets in any usual form", () => {
  for (
    const text of [
      "rook-ceph,longhorn",
      " Rook-Ceph ;longhorn,\r\n",
      "- rook-ceph\r\n-\r\n- preset: longhorn",
      "[rook-ceph, longhorn]",
    ]
  ) {
    const checks = readObjectChecks(text);
    deepStrictEqual(
      typeof checks === "string" ? checks : checks.map(pathOfCheck),
      ["/apis/ceph.rook.io/v1/cephclusters", "/apis/longhorn.io/v1beta2/volumes"],
    );
  }
});

Deno.test("objectChecksProblem() names the cause", () => {
  const cases = [
    ["", /must have 1 to 16 checks/],
    [CUSTOM.replace("resource:", "kind:"), /"kind" is none of the keys/],
    [CUSTOM.replace("statefulsets", "StatefulSet"), /resource must be .* "statefulsets"/],
    [CUSTOM.replace("object.status", "status"), /condition: .*status/],
    [CUSTOM.replace("app=db", "app==" + "="), /selector/],
    [CUSTOM.replace("apps/v1", "v1").replace("statefulsets", "secrets"), /must not read Secrets/],
  ] as const;
  for (const [text, problem] of cases) match(objectChecksProblem(text) ?? "valid", problem);
  strictEqual(
    objectChecksProblem(CUSTOM.replace(/object.status.*/, "object.status.ready")),
    undefined,
  );
});

Deno.test("readObjectChecks() never throws, and yields only plain API paths", () => {
  const random = seededRandom(SEED);
  const below = (count: number) => Math.floor(random() * count);
  const pieces = ["/", "..", "?", "\n", ": ", "- ", "[", "{", '"', "&a ", "*a", "%", "\0", "1", ""];
  for (let count = 0; count < caseCount(200, 2_000); count++) {
    const at = below(CUSTOM.length);
    const text = CUSTOM.slice(0, at) + pieces[below(pieces.length)] + CUSTOM.slice(at + below(4));
    const checks = readObjectChecks(text);
    ok(
      typeof checks === "string" ||
        checks.every((check) => /^(?:\/[a-z\d][a-z\d.-]*)+$/.test(pathOfCheck(check))),
      text,
    );
  }
});
