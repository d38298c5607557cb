// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { whyNoKubernetesOn, whyNoKubernetesStep, whyNoTalosStep } from "./compatibility.ts";

const MINORS = Array.from({ length: 45 }, (_, minor) => minor);

function rangeOf(whyNot: (version: string) => string | undefined): string {
  const allowed = MINORS.filter((minor) => whyNot(`1.${minor}.3`) === undefined);
  return `${allowed[0]}-${allowed.at(-1)}`;
}

Deno.test("each Talos version has the documented upgrade paths and Kubernetes versions", () => {
  const rows = ["1.9.6", "1.10.0", "v1.12.11", "1.14.0-rc.1", "1.15.0", "1.16.0"].map((talos) => [
    rangeOf((host) => whyNoTalosStep(host, talos)),
    rangeOf((kubernetes) => whyNoKubernetesOn(talos, kubernetes)),
  ]);
  deepStrictEqual(rows, [
    ["8-10", "27-32"],
    ["8-11", "28-33"],
    ["10-13", "30-35"],
    ["12-15", "32-37"],
    ["13-16", "33-38"],
    ["15-17", "34-39"],
  ]);
});

Deno.test("a refusal states no range of an unknown Talos as a fact", () => {
  match(whyNoTalosStep("1.14.9", "1.16.0") ?? "", /does not know whether .* go to 1.15 first/);
  match(whyNoKubernetesOn("1.16.0", "1.33.0") ?? "", /does not know which Kubernetes/);
});

Deno.test("whyNoKubernetesStep() allows any patch of the same minor and of the next", () => {
  strictEqual(rangeOf((to) => whyNoKubernetesStep("1.33.9", to)), "33-34");
});
