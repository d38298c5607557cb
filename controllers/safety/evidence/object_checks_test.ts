// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, rejects, strictEqual } from "node:assert/strict";
import { CodedError } from "../../../lib/base/errors.ts";
import { Secret } from "../../../lib/base/redact.ts";
import { seededRandom } from "../../../lib/base/testing_random.ts";
import { caseCount, SEED } from "../../../lib/base/testing_seed.ts";
import type { Tree } from "../../../adapters/kubernetes/objects.ts";
import { pathOfCheck } from "../../../resources/cluster/health_check_presets.ts";
import { healthChecksProblem, isObjectCheck, readHealthChecks } from "./check_syntax.ts";
import { checkDataSurvives, runHealthChecks } from "./health_checks.ts";
import { HEALTHY_KUBERNETES } from "./testing.ts";

const TARGET = { cluster: "c", endpoints: [], authority: { crt: "", key: new Secret("") } };
const { signal } = new AbortController();

const TIMES = {
  nowMs: Date.parse("2026-05-01T12:00:00Z"),
  sinceMs: Date.parse("2026-05-01T11:59:00Z"),
};

const CUSTOM = `- name: db
  apiVersion: apps/v1
  resource: statefulsets
  namespace: shop
  selector: app=db
  condition: object.status.readyReplicas == object.spec.replicas
`;

async function run(text: string, objects: readonly Tree[] | Error): Promise<string> {
  const list = () => objects instanceof Error ? Promise.reject(objects) : Promise.resolve(objects);
  return await runHealthChecks({ ...HEALTHY_KUBERNETES, list }, TARGET, text, signal, TIMES) ??
    "passes";
}

Deno.test("a check names the objects that fail, and fails without any", async () => {
  const set = (name: string, app: string, readyReplicas: number) => ({
    metadata: { namespace: "shop", name, labels: { app } },
    spec: { replicas: 2 },
    status: { readyReplicas },
  });
  strictEqual(await run(CUSTOM, [set("a", "db", 2), set("b", "web", 0)]), "passes");
  match(
    await run(CUSTOM, [set("a", "db", 2), set("b", "db", 1)]),
    /"db" fails: .* shop\/b \(status.readyReplicas is 1, spec.replicas is 2\)$/,
  );
  match(await run(CUSTOM, [set("b", "web", 2)]), /no object of statefulsets matches/);
  match(await run("longhorn", new CodedError("notFound", "")), /has no resource volumes/);
  match(await run("longhorn", new CodedError("unavailable", "No answer")), /fails: No answer/);
  match(await run("lonhorn", []), /none of the presets/);
});

Deno.test("a condition can refer to time, and prints no text from outside the status", async () => {
  const check = (condition: string) => `- {preset: longhorn, condition: '${condition}'}`;
  const fresh = check(
    'timestamp(object.status.at) > since && now - timestamp(object.status.at) < duration("45s")',
  );
  strictEqual(await run(fresh, [{ status: { at: "2026-05-01T11:59:30Z" } }]), "passes");
  match(await run(fresh, [{ status: { at: "2026-05-01T11:59:10Z" } }]), /status.at is "2026/);
  match(
    await run(check('object.data.key == ""'), [{
      metadata: { name: "a" },
      data: { key: "private" },
    }]),
    /volumes a$/,
  );
});

Deno.test("a wipe needs the wipeCondition, or else the condition", async () => {
  const set = {
    metadata: { labels: { app: "db" } },
    spec: { replicas: 2 },
    status: { readyReplicas: 1, on: ["b"] },
  };
  const wipe = async (text: string, ...nodes: string[]) =>
    await checkDataSurvives({ list: () => Promise.resolve([set]) }, TARGET, text, {
      ...TIMES,
      nodes,
    }, signal) ?? "passes";
  const own = `${CUSTOM}  wipeCondition: object.status.on.exists(n, !(n in nodes))`;
  match(await wipe(CUSTOM, "a"), /readyReplicas is 1.* give the check a wipeCondition/);
  strictEqual(await wipe(own, "a"), "passes");
  match(await wipe(own, "a", "b"), /does not hold(?!.*give the check)/);
  match(await run(own, [set]), /does not hold/);
});

Deno.test("readHealthChecks() takes presets in any usual form", () => {
  for (
    const text of [
      "rook-ceph,longhorn",
      " Rook-Ceph ;longhorn,\r\n",
      "- rook-ceph\r\n-\r\n- preset: longhorn",
      "[rook-ceph, longhorn]",
    ]
  ) {
    const checks = readHealthChecks(text);
    deepStrictEqual(
      typeof checks === "string" ? checks : checks.filter(isObjectCheck).map(pathOfCheck),
      ["/apis/ceph.rook.io/v1/cephclusters", "/apis/longhorn.io/v1beta2/volumes"],
    );
  }
});

Deno.test("healthChecksProblem() names the cause", () => {
  const cases = [
    ["", /must have 1 to 16 checks/],
    ["longhorn ".repeat(17), /checks, and has 17/],
    [" ".repeat(20_000), /has 20000 characters/],
    ["[longhorn", /must be names of presets or a YAML list/],
    [CUSTOM.replace(/ +condition.*/, ""), /condition must be a text/],
    [CUSTOM.replace(/ +resource.*\n/, ""), /resource must be a text/],
    [CUSTOM.replace("shop", "../shop"), /namespace must be a text/],
    [CUSTOM.replace("statefulsets", "secrets"), /^valid$/],
    [CUSTOM.replace("resource:", "kind:"), /"kind" is none of the keys/],
    [CUSTOM.replace("statefulsets", "StatefulSet"), /resource must be .* "statefulsets"/],
    [CUSTOM.replace("object.status", "status"), /condition: .*status/],
    [CUSTOM.replace(/object.status.*/, "size(nodes) == 0"), /condition: .*nodes/],
    [`${CUSTOM}  wipeCondition: node == ""`, /wipeCondition: .*node/],
    [CUSTOM.replace("app=db", "app==" + "="), /selector/],
    [CUSTOM.replace("apps/v1", "v1").replace("statefulsets", "secrets"), /must not read Secrets/],
  ] as const;
  for (const [text, problem] of cases) match(healthChecksProblem(text) ?? "valid", problem);
  strictEqual(
    healthChecksProblem(CUSTOM.replace(/object.status.*/, "object.status.ready")),
    undefined,
  );
});

Deno.test("readHealthChecks() never throws, and yields only plain API paths", () => {
  const random = seededRandom(SEED);
  const below = (count: number) => Math.floor(random() * count);
  const pieces = ["/", "..", "?", "\n", ": ", "- ", "[", "{", '"', "&a ", "*a", "%", "\0", "1", ""];
  for (let count = 0; count < caseCount(200, 2_000); count++) {
    const at = below(CUSTOM.length);
    const text = CUSTOM.slice(0, at) + pieces[below(pieces.length)] + CUSTOM.slice(at + below(4));
    const checks = readHealthChecks(text);
    ok(
      typeof checks === "string" ||
        checks.every((check) =>
          isObjectCheck(check) && /^(?:\/[a-z\d][a-z\d.-]*)+$/.test(pathOfCheck(check))
        ),
      text,
    );
  }
});

Deno.test("a check fails without an API or objects, and only an unused preset passes", async () => {
  const list = () => Promise.resolve([]);
  match(
    await runHealthChecks({ ...HEALTHY_KUBERNETES, list }, undefined, "longhorn", signal, TIMES) ??
      "",
    /without a Kubernetes API/,
  );
  const wipe = { ...TIMES, nodes: ["a"] };
  match(
    await checkDataSurvives({ list }, undefined, "longhorn", wipe, signal) ?? "",
    /without a Kubernetes API/,
  );
  match(await run(CUSTOM, []), /no object of statefulsets matches/);
  strictEqual(await run("longhorn", []), "passes");
  match(await run("rook-ceph", [{ metadata: { name: "a" } }]), /fails: cephclusters a/);
});

Deno.test("neither a bug nor a cancellation is reported as a failing check", async () => {
  await rejects(run("longhorn", new TypeError("a bug")), TypeError);
  const list = () => Promise.reject(new CodedError("unavailable", "No answer"));
  await rejects(
    runHealthChecks(
      { ...HEALTHY_KUBERNETES, list },
      TARGET,
      "longhorn",
      AbortSignal.abort(),
      TIMES,
    ),
    CodedError,
  );
});

Deno.test("a selector with quotes is refused, unless it is stored", () => {
  const quoted = CUSTOM.replace("app=db", 'app="db"');
  match(healthChecksProblem(quoted, CUSTOM) ?? "valid", /write db instead of "db"/);
  strictEqual(healthChecksProblem(quoted.replace("shop", "store"), quoted), undefined);
  const [check] = readHealthChecks(quoted);
  strictEqual(typeof check === "object" && isObjectCheck(check) && check.selector, 'app="db"');
});
