// SPDX-License-Identifier: AGPL-3.0-or-later

import { match, strictEqual } from "node:assert/strict";
import { listIgnoredKeys } from "./ignored_keys.ts";

function problemOf(kind: string, key: string, field = "annotations"): string {
  const metadata = {
    type: `${kind}.omni.sidero.dev`,
    labels: {},
    annotations: {},
    [field]: { [key]: "" },
  };
  return listIgnoredKeys(metadata).map(({ problem }) => problem).join();
}

Deno.test("listIgnoredKeys() suggests the nearest key, or the right place", () => {
  for (
    const [kind, name, wanted] of [
      ["Clusters", "health-check", /mean ".*\/health-checks"/],
      ["Clusters", "maxUnavailable", /mean ".*\/max-unavailable"/],
      ["Clusters", "channel", /mean ".*\/release-channel"/],
      ["Clusters", "control-plane-endpoint", /mean ".*\/endpoint"/],
      ["Clusters", "team", /another prefix/],
      ["Clusters", "autoscaler-min", /of a MachineSet$/],
      ["MachineSets", "health-checks", /of a Cluster$/],
      ["MachineSetNodes", "address-pool.v6", /of a Cluster or MachineSet$/],
      ["MachineSets", "address-pool.v6", /^$/],
      ["MachineSetNodes", "may-drain", /^$/],
    ] as const
  ) match(problemOf(kind, `batuta.altlinux.org/${name}`), wanted, name);
  match(problemOf("Clusters", "Batuta.altlinux.org/drain"), /mean "batuta/);
  match(problemOf("Clusters", "batuta.altlinux.org/drain", "labels"), /is an annotation/);
  strictEqual(problemOf("Clusters", "example.org/health-check"), "");
});
