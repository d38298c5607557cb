// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { createState } from "../../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";
import { putResource } from "../../../lib/cosi/typed.ts";
import { Reboot } from "../../../proto/gen/batuta/preview_pb.ts";
import { ClusterSurvey } from "../../../resources/risk/cluster_survey.ts";
import { changedSettings } from "../../../talos/config/effects/settings.ts";
import { createOverlay } from "../../api/overlay.ts";
import type { PreviewContext } from "./context.ts";
import { predictVerification } from "./verification.ts";

const BEFORE = "version: v1alpha1\nmachine: {type: worker}\n";
const FIREWALL = "---\napiVersion: v1alpha1\nkind: NetworkDefaultActionConfig\ningress: block\n";

Deno.test("a plan calls NodePorts untested only where Cilium replaces kube-proxy", async () => {
  for (const replacesKubeProxy of [true, false]) {
    const state = createState({ store: openMemoryStore() }, []);
    await putResource(state, ClusterSurvey, { id: "c", spec: { cilium: { replacesKubeProxy } } });
    const context: Partial<PreviewContext> = { before: state, after: createOverlay(state) };
    const effects = predictVerification(context as PreviewContext, [{
      cluster: "c",
      change: 0,
      members: [],
      diff: "",
      warnings: [],
      settings: changedSettings(BEFORE, BEFORE + FIREWALL),
      reboot: Reboot.YES,
    }]);
    const warns = effects.some(({ text }) => text.includes("NodePorts stay untested"));
    assert.equal(warns, replacesKubeProxy);
  }
});
