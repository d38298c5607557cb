// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Finds how a machine differs from a state restored from backup, and how to correct the state.
 *
 * The corrections write resources that otherwise only their controllers write. Each is conditional
 * on the version that was read, and none changes a machine, because the cluster is paused.
 *
 * @module
 */

import { createHash } from "node:crypto";
import { isDeepStrictEqual } from "node:util";
import { sh } from "../../lib/base/shell.ts";
import { documentsOf, redactedText } from "../../controllers/config/config_text.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { listResources, peekResource, replaceResource } from "../../lib/cosi/typed.ts";
import { ClusterMachineIdentity } from "../../resources/cluster/cluster_machine.ts";
import { ClusterMachineConfigStatus } from "../../resources/config/machine_config.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { caCertificatesOf } from "../../talos/config/documents.ts";
import {
  type Difference,
  findNewerKubernetes,
  findNewerTalos,
  findOlderTalos,
} from "./newer_versions.ts";
import { findOtherSchematic } from "./other_image.ts";
import type { ReadBack } from "./read_back.ts";

/** The differences of one machine, in the order in which they must be recorded. */
export function findDifferences(state: StateCore, cluster: string, read: ReadBack): Difference[] {
  const status = peekResource(state, ClusterMachineConfigStatus, read.machine);
  if (!status?.spec.clusterMachineConfigSha256) return [];
  const { machine, config } = read;
  if (config === undefined) {
    return [{ text: `machine ${machine} was reset after the backup: remove it from the cluster` }];
  }
  const found = [
    ...findUnknownMembers(state, cluster, read),
    ...findOtherSchematic(state, cluster, read),
    ...findNewerTalos(state, cluster, read),
    ...findOlderTalos(state, cluster, read),
  ];
  const sha256 = createHash("sha256").update(config).digest("hex");
  const recorded = status.spec.redactedCurrentMachineConfig;
  const running = redactedText(new TextEncoder().encode(config));
  if (sha256 === status.spec.clusterMachineConfigSha256 || isSame(recorded, running)) return found;
  const casOf = (text: string) => caCertificatesOf(documentsOf(text) ?? []);
  if (!isDeepStrictEqual(casOf(recorded), casOf(running))) {
    // Not recorded as drift: applying the stored configuration would lock the machine out.
    const text = `machine ${machine} uses a CA that was rotated after the backup: ` +
      "do not resume the cluster; restore a newer backup";
    return [...found, { text }];
  }
  return [...found, ...findNewerKubernetes(state, cluster, machine, { recorded, running }), {
    text:
      `machine ${machine} runs another configuration than the restored state records, and resuming the cluster overwrites it: see "${sh`batuta ctl machine diff ${machine}`}", ` +
      "and apply the changes that you want to keep again",
    record: () => {
      const present = peekResource(state, ClusterMachineConfigStatus, machine) ?? status;
      return replaceResource(state, ClusterMachineConfigStatus, present, {
        spec: {
          ...present.spec,
          clusterMachineConfigSha256: sha256,
          clusterMachineConfigVersion: "",
          redactedCurrentMachineConfig: running,
        },
      });
    },
  }];
}

/** Compares parsed documents, because a machine may reformat the configuration that it received. */
function isSame(left: string, right: string): boolean {
  const valuesOf = (text: string) => documentsOf(text)?.map(({ value }) => value);
  return isDeepStrictEqual(valuesOf(left), valuesOf(right));
}

function findUnknownMembers(state: StateCore, cluster: string, read: ReadBack): Difference[] {
  const known = listResources(state, ClusterMachineIdentity, { [LABEL_CLUSTER]: cluster })
    .map(({ spec }) => spec.etcdMemberId);
  return read.etcdMembers.filter(({ id }) => !known.includes(id)).map(({ id, hostname }) => ({
    text: `etcd member ${id.toString(16)} ${JSON.stringify(hostname)} belongs to no machine of ` +
      "the restored state: after a resume the etcd audit removes it, if the quorum allows that",
  }));
}
