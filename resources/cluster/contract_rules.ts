// SPDX-License-Identifier: AGPL-3.0-or-later

/** Validates a change of a cluster's version contract. @module */

import { talosMinor } from "../../lib/lang/version.ts";
import type { ClusterSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { LABEL_CLUSTER } from "../labels.ts";
import { MachineUpgrade } from "../machine/machine_upgrade.ts";
import { annotationField, type Rule } from "../rules.ts";
import { talosOf } from "../talos/compatibility.ts";
import { OfferedTalosVersion } from "../talos/talos_version.ts";
import { isImporting } from "./adoption.ts";
import { ClusterConfigVersion } from "./cluster_identity.ts";
import { SETTINGS, settingsOf } from "./settings.ts";

const FIELD = annotationField(SETTINGS.contract.key);

/** No machine may get a configuration that is too new for its Talos, also after a rollback. */
export const checkContract: Rule<typeof ClusterSpecSchema> = (change, refuse, { find, list }) => {
  const { metadata, spec, stored } = change;
  const wanted = settingsOf(metadata).contract;
  const { version = "", initialVersion = "" } = find(ClusterConfigVersion, metadata.id)?.spec ?? {};
  const offered = find(OfferedTalosVersion, spec.talosVersion);
  const talos = talosMinor(offered ? talosOf(offered) : spec.talosVersion);
  const isNew = wanted !== undefined && wanted !== settingsOf(stored?.metadata).contract;
  const present = wanted ?? (initialVersion && version);
  if (!isNew && stored?.spec.talosVersion === spec.talosVersion) return;
  if (talos >= 0 && talosMinor(present) > talos) {
    return isNew
      ? refuse(FIELD, `must not be newer than the cluster's Talos, ${spec.talosVersion}`, wanted)
      : refuse(
        "spec.talosVersion",
        `must not be older than the version contract, ${present}; lower the contract first`,
        spec.talosVersion,
      );
  }
  if (!isNew) return;
  if (isImporting(metadata)) return refuse(FIELD, "cannot be set before the import has finished");
  const first = initialVersion || version;
  if (talosMinor(wanted) < talosMinor(first)) {
    return refuse(FIELD, `must not be older than ${first}, with which the cluster began`, wanted);
  }
  const behind = list(MachineUpgrade, { [LABEL_CLUSTER]: metadata.id }).find(({ spec }) =>
    spec.installed !== undefined && talosMinor(spec.installed.talos) < talosMinor(wanted)
  );
  if (behind === undefined || talosMinor(wanted) <= talosMinor(version)) return;
  const runs = `machine ${behind.metadata.id} runs ${behind.spec.installed?.version}`;
  refuse(FIELD, `must not be newer than any machine's Talos, but ${runs}; upgrade first`, wanted);
};
