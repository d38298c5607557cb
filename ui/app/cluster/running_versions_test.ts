// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import { OngoingTaskSpecSchema } from "../../../proto/gen/omni/specs_pb.ts";
import { runningVersionsOf } from "./running_versions.ts";

Deno.test("a version that machines still run is shown before the requested one", () => {
  const shown = (talosVersion: string, lastUpgradeVersion: string, currentUpgradeVersion: string) =>
    runningVersionsOf({ talosVersion, kubernetesVersion: "1.34.1" }, [{
      spec: create(OngoingTaskSpecSchema, {
        details: { case: "talosUpgrade", value: { lastUpgradeVersion, currentUpgradeVersion } },
      }),
    }]);
  deepStrictEqual(shown("1.13.9", "1.12.11", "1.13.9"), {
    talos: "1.12.11 → 1.13.9",
    kubernetes: "1.34.1",
  });
  deepStrictEqual(shown("1.12.11", "1.12.11", "1.13.9").talos, "1.13.9 → 1.12.11");
  // New extensions are an upgrade to the same version.
  deepStrictEqual(shown("1.12.11", "1.12.11", "").talos, "1.12.11");
});
