// SPDX-License-Identifier: AGPL-3.0-or-later

import { listResources } from "../../lib/cosi/typed.ts";
import { MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { ANNOTATION_WIPE_CONSENT } from "../../resources/labels.ts";
import { RiskPolicy } from "../../resources/risk/risk.ts";
import { type Migration, rewrite } from "./migration.ts";

/** The stage of a removal that had no plan: `pending`, `allowed` or `held`. Every other had one. */
const UNPLANNED = "batuta.altlinux.org/unplanned-removal";

/** `pending` is neither a consent nor a verdict, so deletion protection judges that removal. */
function recordOf(stage: string | undefined): string {
  if (stage === undefined) return "earlier-release";
  return stage === "allowed" ? "scale-down" : stage === "held" ? "held" : "pending";
}

/** Stores what has allowed the removals that releases up to 0.7.0 have begun. */
export const wipeConsents: Migration = {
  name: "consents to wipes",
  async run(state) {
    if (listResources(state, RiskPolicy)[0]?.spec.recordsWipeConsent) return 0;
    return await rewrite(state, MachineSetNode, ({ metadata, spec }) => {
      const { [UNPLANNED]: stage, [ANNOTATION_WIPE_CONSENT]: stored, ...others } =
        metadata.annotations;
      if (metadata.phase === "running") return { spec, annotations: others };
      return {
        spec,
        annotations: { ...others, [ANNOTATION_WIPE_CONSENT]: stored ?? recordOf(stage) },
      };
    });
  },
};
