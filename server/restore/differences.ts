// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Finds how a machine differs from a state restored from backup, and how to correct the state.
 *
 * The corrections write resources that otherwise only their controllers write. Each is conditional
 * on the version that was read, and none changes a machine, because the cluster is paused.
 *
 * @module
 */

import { isDeepStrictEqual } from "node:util";
import { sh } from "../../lib/base/shell.ts";
import {
  documentsOf,
  redactedRunningText,
  redactedText,
} from "../../controllers/config/config_text.ts";
import { appliedTextSha256, hashText } from "../../controllers/config/config_hash.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { peekResource, replaceResource } from "../../lib/cosi/typed.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../resources/config/machine_config.ts";
import { caCertificatesOf } from "../../talos/config/documents.ts";
import {
  type Difference,
  findNewerKubernetes,
  findNewerTalos,
  findNewerTalosOfNewMember,
  findOlderTalos,
} from "./newer_versions.ts";
import { findOtherSchematic } from "./other_image.ts";
import type { ReadBack } from "./read_back.ts";
import { CodedError } from "../../lib/base/errors.ts";
import { isImporting } from "../../resources/cluster/adoption.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { MachineStatus } from "../../resources/machine/machine.ts";
import { differences } from "../../talos/config/adoption/compare.ts";
import { loadConfig } from "../../talos/config/config_load.ts";
import { TalosSessionStatus } from "../../resources/talos/talos_session.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";

/** The differences of one machine, in the order in which they must be recorded. */
export function findDifferences(state: StateCore, cluster: string, read: ReadBack): Difference[] {
  const status = peekResource(state, ClusterMachineConfigStatus, read.machine);
  if (!status?.spec.clusterMachineConfigSha256) return compareNewMember(state, cluster, read);
  const { machine, config } = read;
  if (config === undefined) {
    return [{ text: `machine ${machine} was reset after the backup: remove it from the cluster` }];
  }
  const found = [
    ...findOtherSchematic(state, cluster, read),
    ...findNewerTalos(state, cluster, read),
    ...findOlderTalos(state, cluster, read),
  ];
  const sha256 = hashText(config);
  const recorded = status.spec.redactedCurrentMachineConfig;
  const running = redactedText(new TextEncoder().encode(config));
  if (sha256 === appliedTextSha256(status.spec) || isSame(recorded, running)) return found;
  const rotation = findRotatedCa(machine, { recorded, running });
  // Not recorded as drift: applying the stored configuration would lock the machine out.
  if (rotation !== undefined) return [...found, rotation];
  return [...found, ...findNewerKubernetes(state, cluster, machine, { recorded, running }), {
    text: describeOtherConfig(machine),
    record: () => {
      const present = peekResource(state, ClusterMachineConfigStatus, machine) ?? status;
      return replaceResource(state, ClusterMachineConfigStatus, present, {
        spec: {
          ...present.spec,
          clusterMachineConfigSha256: sha256,
          clusterMachineConfigVersion: "",
          addressUpdate: undefined,
          redactedCurrentMachineConfig: running,
        },
      });
    },
  }];
}

function findRotatedCa(
  machine: string,
  { recorded, running }: { readonly recorded: string; readonly running: string },
): Difference | undefined {
  const casOf = (text: string) => caCertificatesOf(documentsOf(text) ?? []);
  if (isDeepStrictEqual(casOf(recorded), casOf(running))) return undefined;
  const text = `machine ${machine} uses a CA that was rotated after the backup: ` +
    "do not resume the cluster; restore a newer backup";
  return { text };
}

/** Compares parsed documents, because a machine may reformat the configuration that it received. */
function isSame(left: string, right: string): boolean {
  const valuesOf = (text: string) => documentsOf(text)?.map(({ value }) => value);
  return isDeepStrictEqual(valuesOf(left), valuesOf(right));
}

function describeOtherConfig(machine: string): string {
  return `machine ${machine} runs another configuration than the restored state records, and resuming the cluster may overwrite it: see "${sh`batuta ctl machine diff ${machine}`}", ` +
    "and apply the changes that you want to keep again";
}

/**
 * Compares a machine that got its first configuration after the backup with the generated one, as an
 * adoption does. The configuration controller then records the running one.
 */
function compareNewMember(state: StateCore, cluster: string, read: ReadBack): Difference[] {
  const { machine, config = "" } = read;
  if (isImporting(peekResource(state, Cluster, cluster)?.metadata)) return [];
  // No configuration is generated for it any more, and its wipe waits for this check.
  if (peekResource(state, ClusterMachine, machine)?.metadata.phase === "tearingDown") return [];
  const generated = peekResource(state, ClusterMachineConfig, machine)?.spec;
  // Until then, the configuration is generated from the inventory in the backup.
  const hasReported = peekResource(state, TalosSessionStatus, machine)?.spec.connected === true &&
    !peekResource(state, MachineStatus, machine)?.spec.maintenance;
  if (!generated?.data.length || !hasReported) {
    const cause = generated?.generationError || "its configuration is not generated yet";
    throw new CodedError(
      "unavailable",
      `Cannot compare the machine with the restored state: ${cause}`,
    );
  }
  const texts = {
    recorded: redactedText(generated.data),
    running: redactedRunningText(config, generated.data),
  };
  const isEqual = differences(loadConfig(texts.recorded), loadConfig(texts.running)).length === 0;
  return [
    ...findOtherSchematic(state, cluster, read),
    ...findNewerTalosOfNewMember(state, cluster, read),
    ...findOlderTalos(state, cluster, read),
    ...findNewerKubernetes(state, cluster, machine, texts),
    ...isEqual ? [] : [findRotatedCa(machine, texts) ?? { text: describeOtherConfig(machine) }],
  ];
}
