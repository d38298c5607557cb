// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Determines the desired schematic of each cluster machine, and uploads it to the image factory.
 *
 * This happens before the machine is configured. Without an image that contains the server's
 * address, the machine could not rejoin after a reset, so the installation waits and reports the
 * reason.
 *
 * @module
 */

import { createHash } from "node:crypto";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { type FactsOf, follow, one, parent, quiet } from "../../../lib/cosi/inputs.ts";
import { type Plan, wait } from "../../../lib/cosi/plan.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { isImporting } from "../../../resources/cluster/adoption.ts";
import { ClusterImportStatus } from "../../../resources/cluster/handover.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterConfigVersion } from "../../../resources/cluster/cluster_identity.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterMachineConfig } from "../../../resources/config/machine_config.ts";
import { ANNOTATION_SCHEMATIC_ERROR, LABEL_CLUSTER } from "../../../resources/labels.ts";
import { MachineJoinConfig } from "../../../resources/link/join_config.ts";
import { ClusterReason } from "../../../resources/reasons/cluster.ts";
import { MachineReason } from "../../../resources/reasons/machine.ts";
import { UpgradeReason } from "../../../resources/reasons/upgrade.ts";
import { talosOf } from "../../../resources/talos/compatibility.ts";
import { OfferedTalosVersion } from "../../../resources/talos/talos_version.ts";
import { PRESENT_STATUS } from "../../machines/inventory/present_status.ts";
import { SchematicConfiguration } from "../../../resources/talos/extensions.ts";
import { sourcesOf } from "../../../resources/cluster/image_sources.ts";
import type { InstallerTemplate } from "../../../lib/lang/distribution.ts";
import { talosMinor } from "../../../lib/lang/version.ts";
import { MACHINE_SETTINGS } from "../../shared/machine_settings.ts";
import { IMAGE_SETTINGS, RUNNING_SCHEMATIC, settingsKey } from "./image_settings.ts";
import {
  type InstallImageSource,
  installSourceOf,
  namesSchematic,
} from "../install/install_image.ts";
import {
  factoryOf,
  findSchematic,
  type SchematicAnswer,
  type SchematicPort,
  type SchematicQuestion,
} from "./schematic_change.ts";
import { type MakeSchematic, makeSchematic } from "./first_schematic.ts";
import { omitsTls, rejoinSchematic, withoutJoinToken } from "./rejoin_schematic.ts";
import { RUNNING_IMAGE, type RunningImage, takesImageArguments } from "./running_image.ts";
import { type SchematicHistory, schematicHistory } from "./schematic_history.ts";
import { missingFrom, siteArgumentsOf } from "./site_arguments.ts";
import { CURRENT_SITE } from "../site_inputs.ts";
import { isSameSchematic, mayBeRunning } from "./system_image.ts";
import { systemDiskOf } from "../install/installation_plan.ts";
import { FIRST_MINOR_WITH } from "../../../resources/talos/minors.ts";
import { joinArgumentsFor } from "../../../resources/link/join_transport.ts";

const CLUSTER = parent(Cluster, LABEL_CLUSTER);

const INPUTS = {
  cluster: CLUSTER,
  offered: follow(CLUSTER, OfferedTalosVersion, (cluster) => cluster?.spec.talosVersion),
  status: PRESENT_STATUS,
  joinConfig: one(MachineJoinConfig),
  running: RUNNING_SCHEMATIC,
  current: one(SchematicConfiguration),
};

/** The inputs of the schematic, in addition to the ClusterMachine. */
export type SchematicFacts = FactsOf<typeof INPUTS> & {
  readonly image?: RunningImage | undefined;
  /** The site settings that the machine got on its command line. */
  readonly siteArgs?: readonly string[];
};

const CHANGE_INPUTS = {
  ...INPUTS,
  requested: IMAGE_SETTINGS,
  settings: MACHINE_SETTINGS,
  contract: parent(ClusterConfigVersion, LABEL_CLUSTER),
  config: quiet(one(ClusterMachineConfig)),
  imported: quiet(parent(ClusterImportStatus, LABEL_CLUSTER)),
  image: RUNNING_IMAGE,
  site: quiet(CURRENT_SITE),
};

type ChangeFacts = FactsOf<typeof CHANGE_INPUTS>;

/** The number of earlier schematics that can be used again without the factory. */
const EARLIER_KEPT = 4;
/** The retry interval for a schematic that the image factory could not provide, in ms. */
const ASK_AGAIN_MS = 30_000;

/** The default schematic. */
const PLAIN = /^$|^376567988ad370138ad8b2698212367b8edcb69b5fd68c80be1f2ec7d603b4ba$/;

export function schematicConfigurationController(
  { schematics, installImages }: {
    readonly schematics: SchematicPort;
    readonly installImages: InstallImageSource;
  },
): Controller {
  const templateOf = ({ contract, settings }: ChangeFacts) =>
    installSourceOf(contract, installImages, settings).template;
  const portOf = ({ contract }: ChangeFacts) => factoryOf(schematics, sourcesOf(contract));
  return defineController({
    name: "config.SchematicConfigurationController",
    primary: ClusterMachine,
    inputs: CHANGE_INPUTS,
    output: SchematicConfiguration,
    gather: async (_machine, _reader, { inputs, signal }) => {
      const { image, site } = inputs;
      // An offline server has only the schematics of its bundles.
      const siteArgs = schematics.whyMissing ? [] : siteArgumentsOf(
        image?.cmdline ?? [],
        site?.settings,
        inputs.joinConfig?.spec.config?.kernelArgs,
      );
      const question = questionOf(inputs, siteArgs, templateOf(inputs));
      return {
        siteArgs,
        answer: question && await findSchematic(portOf(inputs), question, signal),
        whyMissing: installerCheck(schematics, inputs, templateOf(inputs)),
      };
    },
    plan: (machine, facts) => planChange(machine, facts, templateOf(facts)),
    act: async (_machine, action, { signal, facts }) => {
      const made = await makeSchematic(
        portOf(facts),
        action,
        facts.cluster?.spec.talosVersion,
        signal,
      );
      const missing = facts.whyMissing?.(made.schematicId);
      if (missing !== undefined) throw new CodedError("failedPrecondition", missing);
      return made;
    },
  });
}

/** Tells why the machine cannot get the installer of a schematic. Absent unless the server is offline. */
function installerCheck(
  { whyMissing }: SchematicPort,
  facts: SchematicFacts,
  template: InstallerTemplate | undefined,
): ((schematic: string) => string | undefined) | undefined {
  const { cluster, status } = facts;
  if (!whyMissing || !cluster || !status || !namesSchematic(template)) return undefined;
  const { schematic: running, platformMetadata } = status.spec;
  const isCurrent = Boolean(systemDiskOf(status)) && runsClusterVersion(facts);
  return (schematic) =>
    isCurrent && isSameSchematic(schematic, running?.fullId ?? "") ? undefined : whyMissing({
      schematic,
      version: cluster.spec.talosVersion,
      platform: platformMetadata?.platform ?? "",
      secureBoot: facts.image?.isSigned ?? false,
    });
}

function storedSettingsKey({ current }: ChangeFacts): string {
  return current?.spec.settingsHash ?? "";
}

function hasChanged(facts: ChangeFacts): boolean {
  const { current, cluster, requested } = facts;
  return storedSettingsKey(facts) !== settingsKey(requested) ||
    current !== undefined && current.spec.talosVersion !== cluster?.spec.talosVersion;
}

function historyOf(facts: ChangeFacts): SchematicHistory {
  return schematicHistory(facts.current, storedSettingsKey(facts), facts.image?.schematic ?? "");
}

function runsClusterVersion({ cluster, offered, status }: SchematicFacts): boolean {
  const version = cluster?.spec.talosVersion ?? "";
  const seen = { talos: status?.spec.talosVersion.replace(/^v/, "") ?? "", schematic: undefined };
  return mayBeRunning(seen, {
    version,
    talos: offered ? talosOf(offered) : version,
    schematic: "",
  });
}

/** An adopted cluster can take further nodes that run already. */
function mayBeAdopted(
  { cluster, imported, status }: Partial<Pick<ChangeFacts, "cluster" | "imported" | "status">>,
): boolean {
  const runsInAdoptedCluster = imported !== undefined && status?.spec.maintenance === false;
  return isImporting(cluster?.metadata) || runsInAdoptedCluster;
}

/** Builds the schematic search. Absent if nothing has changed or machine data is still missing. */
function questionOf(
  facts: ChangeFacts,
  siteArgs: readonly string[],
  template: InstallerTemplate | undefined,
): SchematicQuestion | undefined {
  const { cluster, status, requested, contract, offered } = facts;
  const serverArgs = facts.joinConfig?.spec.config?.kernelArgs ?? [];
  const joinArgs = joinArgumentsFor(serverArgs, facts.settings.joinTransport);
  if (
    !hasChanged(facts) || !cluster || !contract || !status?.spec.schematic || joinArgs.length === 0
  ) return undefined;
  // Until it has reported both, an adopted machine would seem to need a new image.
  const isReported = Boolean(systemDiskOf(status)) && status.spec.talosVersion !== "";
  if (mayBeAdopted(facts) && !isReported) return undefined;
  const version = cluster.spec.talosVersion;
  const talos = offered === undefined ? version : talosOf(offered);
  const { original, earlier } = historyOf(facts);
  const minor = talosMinor(status.spec.talosVersion);
  // From Talos 1.10 on, the image itself must contain the server's address.
  const losesArgs = minor >= 0 && minor < FIRST_MINOR_WITH.imageArguments &&
    talosMinor(talos) >= FIRST_MINOR_WITH.imageArguments;
  const known = earlier.filter((each) => each.settingsHash === settingsKey(requested))
    .map((each) => each.id);
  const { fullId } = status.spec.schematic;
  const isCurrent = Boolean(systemDiskOf(status)) && runsClusterVersion(facts);
  // What the running image lacks is no reason to reboot an installed machine.
  const lacking = isCurrent ? missingFrom(facts.running ?? "", siteArgs) : [];
  return {
    version,
    requested,
    original,
    joinArgs,
    siteArgs: siteArgs.filter((arg) => !lacking.includes(arg)),
    isImported: facts.imported !== undefined,
    // After a rollback, a machine that was not upgraded yet keeps the schematic that it runs.
    known: losesArgs ? undefined : isCurrent && known.includes(fullId) ? fullId : known[0],
    running: {
      id: fullId,
      isCurrent,
      text: facts.running,
      extensions: facts.image?.extensions,
      hasVersion: status.spec.talosVersion === `v${version}`,
    },
    takesArgs: takesImageArguments(
      status.spec.securityState?.bootedWithUki === true,
      new TextDecoder().decode(facts.config?.spec.data),
      contract,
    ),
    isNamed: namesSchematic(template),
    isMoved: sourcesOf(contract)?.formerFactory !== undefined,
  };
}

function planChange(
  machine: Resource<typeof ClusterMachine>,
  facts: ChangeFacts & {
    readonly siteArgs: readonly string[];
    readonly answer: SchematicAnswer | undefined;
    readonly whyMissing: ReturnType<typeof installerCheck>;
  },
  template: InstallerTemplate | undefined,
): Plan<typeof SchematicConfiguration, MakeSchematic> {
  const { current, cluster, answer: found } = facts;
  const error = found !== undefined && "id" in found ? facts.whyMissing?.(found.id) : undefined;
  const answer = error === undefined ? found : { error };
  const { labels } = machine.metadata;
  const settingsHash = settingsKey(facts.requested);
  if (cluster === undefined || !hasChanged(facts)) {
    const plan = planSchematicConfiguration(machine, facts, template);
    if (plan.kind !== "write") return plan;
    const isFirst = current === undefined && !plan.action;
    const missing = isFirst ? facts.whyMissing?.(plan.spec.schematicId ?? "") : undefined;
    if (missing !== undefined) {
      return wait(UpgradeReason.SchematicUnavailable(missing), { retryAfterMs: ASK_AGAIN_MS });
    }
    return { ...plan, spec: { ...plan.spec, settingsHash } };
  }
  if (answer === undefined) return wait(MachineReason.WaitingForMachineData("extensions"));
  if ("error" in answer) {
    const waiting = UpgradeReason.SchematicUnavailable(answer.error);
    if (current === undefined) return wait(waiting, { retryAfterMs: ASK_AGAIN_MS });
    return {
      kind: "write",
      labels,
      annotations: { [ANNOTATION_SCHEMATIC_ERROR]: answer.error },
      spec: current.spec,
      waiting,
      retryAfterMs: ASK_AGAIN_MS,
    };
  }
  const { original, earlier } = historyOf(facts);
  return {
    kind: "write",
    labels,
    spec: {
      schematicId: answer.id,
      talosVersion: cluster.spec.talosVersion,
      settingsHash,
      originalId: original,
      earlier: earlier.slice(0, EARLIER_KEPT),
    },
  };
}

/** Decides the schematic of a machine whose image settings have not changed. */
export function planSchematicConfiguration(
  { metadata: { labels } }: Resource<typeof ClusterMachine>,
  facts: SchematicFacts,
  template: InstallerTemplate | undefined,
): Plan<typeof SchematicConfiguration, MakeSchematic> {
  const { cluster, status, joinConfig, running, current } = facts;
  if (cluster === undefined) {
    return wait(ClusterReason.ParentNotFound("cluster", labels[LABEL_CLUSTER] ?? ""));
  }
  const { talosVersion } = cluster.spec;
  const decided = (schematicId: string, inputsHash?: string) =>
    ({ kind: "write", labels, spec: { schematicId, talosVersion, inputsHash } }) as const;
  const made = current?.spec.inputsHash;
  const isInstalled = status?.spec.hardware?.blockdevices.some(({ systemDisk }) => systemDisk);
  // The schematic of an installed machine changes only through an upgrade.
  if (current !== undefined && (made === undefined || isInstalled)) {
    return { kind: "write", labels, spec: { ...current.spec, talosVersion } };
  }
  if (status?.spec.schematic === undefined) {
    return wait(MachineReason.WaitingForMachineData("extensions"));
  }
  const { fullId } = status.spec.schematic;
  if (mayBeAdopted(facts) && !isInstalled) {
    return wait(MachineReason.WaitingForMachineData("system disk"));
  }
  if (isImporting(cluster.metadata)) return decided(fullId);
  // An installed machine with another version is upgraded anyway, and loses its join token then.
  const losesToken = running !== undefined && withoutJoinToken(running) !== running &&
    !runsClusterVersion(facts);
  const serverArgs = joinConfig?.spec.config?.kernelArgs ?? [];
  // Only its former cluster had selected the join URL without TLS.
  const gainsTls = running !== undefined && omitsTls(running, serverArgs);
  if (isInstalled && !losesToken && !gainsTls) return decided(fullId);
  const minor = talosMinor(talosVersion);
  const isCopied = minor >= 0 && minor < FIRST_MINOR_WITH.imageArguments;
  if (isCopied || !namesSchematic(template)) {
    return decided(fullId, "");
  }
  if (serverArgs.length === 0) {
    return wait(ClusterReason.WaitingForDependency("the machine's join configuration"));
  }
  const joinArgs = [...serverArgs, ...missingFrom(running ?? "", facts.siteArgs ?? [])];
  const extensions = fullId === "" ? facts.image?.extensions ?? [] : [];
  if (running !== undefined && rejoinSchematic(running, joinArgs) === undefined) {
    return decided(fullId, "");
  }
  const action: MakeSchematic = {
    unreadId: running === undefined && !PLAIN.test(fullId) ? fullId : "",
    running: running ?? "",
    joinArgs,
    ...extensions.length > 0 && { extensions },
  };
  const sha256 = createHash("sha256").update(JSON.stringify(action)).digest("hex");
  if (made === sha256 && current !== undefined) {
    return { kind: "write", labels, spec: { ...current.spec, talosVersion } };
  }
  return { ...decided("", sha256), action };
}
