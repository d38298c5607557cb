// SPDX-License-Identifier: AGPL-3.0-or-later

import { wasAppliedLast } from "../../controllers/config/config_hash.ts";
import { redactedText, secretHashesOf } from "../../controllers/config/config_text.ts";
import { peekResource } from "../../lib/cosi/typed.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../resources/config/machine_config.ts";
import { hasMasks, withoutOutdatedMasks } from "../../talos/config/outdated_masks.ts";
import { type Migration, rewrite } from "./migration.ts";

/**
 * Shows the values of the documents and fields that an earlier release did not know, in the records
 * of what the machines run. It serves every port to a new Talos release.
 */
export const outdatedMasks: Migration = {
  name: "masks of formerly unknown Talos settings",
  run: (state) =>
    rewrite(state, ClusterMachineConfigStatus, ({ metadata, spec }) => {
      const { drift, redactedCurrentMachineConfig: running } = spec;
      if (!hasMasks(running) && !hasMasks(drift?.applied ?? "")) return undefined;
      const data = peekResource(state, ClusterMachineConfig, metadata.id)?.spec.data ??
        new Uint8Array();
      const isApplied = data.length > 0 && wasAppliedLast(data, spec);
      const source = { config: new TextDecoder().decode(data), redacted: redactedText(data) };
      const current = withoutOutdatedMasks(running, { ...source, isSame: isApplied && !drift });
      const applied = withoutOutdatedMasks(drift?.applied ?? "", { ...source, isSame: isApplied });
      if (current === running && applied === (drift?.applied ?? "")) return undefined;
      return {
        spec: {
          ...spec,
          redactedCurrentMachineConfig: current,
          drift: drift && { ...drift, applied },
          // Every masked setting counted as a secret.
          secretHashes: isApplied ? { ...secretHashesOf(data) } : {},
          secretHashesSha256: isApplied ? spec.secretHashesSha256 : "",
        },
      };
    }),
};
