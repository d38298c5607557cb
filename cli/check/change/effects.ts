// SPDX-License-Identifier: AGPL-3.0-or-later

/** Says whether a changed configuration reboots its node, and what takes effect only later. @module */

import { nodeChangeOf } from "../../../controllers/safety/config_risk/node_change.ts";
import type { Risk } from "../../../controllers/safety/risk_decision.ts";
import { encodeConfig, loadConfig } from "../../../talos/config/config_load.ts";
import { configFacts, parseDocuments } from "../../../talos/config/documents.ts";
import { rebootingChanges } from "../../../talos/config/effects/config_change.ts";
import {
  changedSettings,
  listEtcdRestarts,
  needsExplicitReboot,
  needsRebootByServer,
  onTalos,
  type SettingChange,
} from "../../../talos/config/effects/settings.ts";
import { nameSettings, WHEN } from "../../../talos/config/effects/warnings.ts";
import { isNewerThanSchema } from "../../../talos/config/schema/unknown_document.ts";
import { listUnknownFields } from "../../../talos/config/schema/unknown_fields.ts";
import { RiskReason } from "../../../resources/reasons/risk.ts";
import { listedNames } from "../../../lib/base/words.ts";
import { CheckReason } from "../../../resources/reasons/check.ts";
import { isUnknownTalos } from "../../../resources/talos/minors.ts";
import {
  type CheckLine,
  lineOf,
  lineOfReason,
  linesOf,
  NEEDS_NEWER_BATUTA,
  notChecked,
} from "../report.ts";
import { uncheckedOn } from "../unknown_talos.ts";
import { type ChangedNode, newestTalosOf } from "./changed_node.ts";
import { checkIdentity } from "./identity.ts";

/** A document that comes or goes is named in place of its fields. */
function subjectOf(all: readonly SettingChange[]): string {
  const names = all.filter(({ id, isDocumentKept }) => !isDocumentKept && id.endsWith(".name"));
  const changes = all.filter((change) =>
    names.includes(change) || !names.some(({ id }) => change.id.startsWith(id.slice(0, -4)))
  );
  return changes.length === 0
    ? "the same settings in another form or order"
    : `the change of ${nameSettings(changes)}`;
}

const TRY_FIRST = 'A mistake in it can cut the node off: apply it with "--mode=try" first.';

/** Try mode shows nothing about a change that waits for a boot, or that is known to cut a node off. */
function isWorthTrying(changes: readonly SettingChange[], risks: readonly Risk[]): boolean {
  const isLost = risks.some(({ reason, isSerious }) =>
    isSerious && reason.code === RiskReason.NodeLosesNetwork.code
  );
  return !isLost &&
    changes.some(({ effect: { isTried, sparesTalosApi, timing } }) =>
      isTried && !sparesTalosApi && timing !== "nextBoot"
    );
}

/** The fields of the cluster's identity, in both forms. */
const IDENTITY = new RegExp(
  "^cluster\\.(?:id|secret|clusterName|controlPlane|ca|acceptedCAs|aggregatorCA|serviceAccount|\\w+EncryptionSecret)$|" +
    "^(?:DiscoveryIdentity|KubeCluster|Kube\\w+CA|KubeEtcdEncryption)Config\\.|^KubeServiceAccountConfig\\.issuer$",
);

function isMovedIdentity({ id, before, after }: SettingChange): boolean {
  return IDENTITY.test(id) && (before === "" || after === "");
}

/** Nothing shows a mistake in these when the configuration is applied. */
function describeDelays(changes: readonly SettingChange[], reboots: boolean): CheckLine[] {
  const late = changes.filter(({ effect: { timing, isUntested } }) =>
    isUntested || timing === "nextInstallation" || timing === "nextBoot" && !reboots
  );
  return [...Map.groupBy(late, ({ effect }) => effect.timing)].flatMap(([timing, own]) =>
    linesOf(
      own.some(({ effect }) => effect.isUntested || !effect.isInert) ? "warning" : "info",
      "DelayedEffect",
      `${subjectOf(own)} takes effect ${WHEN[timing]}`,
    )
  );
}

function describeEtcdRestart(
  config: string,
  version: string,
  changes: readonly SettingChange[],
): CheckLine[] {
  const own = listEtcdRestarts(changes, version);
  if (own.length === 0 || configFacts(parseDocuments(config)).machineType === "worker") return [];
  const restarts = isUnknownTalos(version) ? "may restart" : "restarts";
  const reason = CheckReason.EtcdRestarts(`Talos ${restarts} etcd at once for ${subjectOf(own)}`);
  return [lineOfReason("warning", reason)];
}

function whyReboot(
  { config, wanted, live }: ChangedNode,
  version: string,
  changes: readonly SettingChange[],
  risks: readonly Risk[],
): string | undefined {
  const documents = parseDocuments(config);
  // Talos refuses an unknown field of a base, so no node has it.
  const refused = live ? [] : listUnknownFields(documents).map(({ id }) => id);
  const fields = needsExplicitReboot(version) ? [] : rebootingChanges(
    { documents },
    { documents: parseDocuments(wanted) },
  ).filter((field) => !refused.includes(field));
  if (fields.length > 0) return `Talos reboots the node for the change of ${listedNames(fields)}`;
  const own = changes.filter((change) => needsRebootByServer([change], version));
  if (own.length === 0 && nodeChangeOf(risks) !== "identity") return undefined;
  const subject = own.length > 0 ? subjectOf(own) : "the new name or address";
  return `${subject} needs a reboot, which Talos does not start by itself`;
}

export function describeEffects(node: ChangedNode, risks: readonly Risk[]): CheckLine[] {
  const { wanted, talosVersion, target = talosVersion, refusal } = node;
  // The diff compares the same encoding, in which `1m` and `1m0s` are equal.
  const config = encodeConfig(loadConfig(node.config));
  const identity = checkIdentity(config, wanted);
  const changes = changedSettings(config, wanted)
    .filter((change) => identity.length + risks.length > 0 || !isMovedIdentity(change));
  const version = refusal === undefined ? talosVersion : target;
  const unchecked = uncheckedOn(
    newestTalosOf(node),
    `the validation, effects, reboots and risks of ${subjectOf(changes)}`,
  );
  if (unchecked.length > 0) {
    return [...identity, ...unchecked, ...describeEtcdRestart(config, version, changes)];
  }
  const reboot = whyReboot({ ...node, config }, version, changes, risks);
  // A known version refuses an unknown setting, so its removal changes nothing on a node.
  const unknown = changes.filter(({ effect, after }) =>
    effect.isRebootUnknown && (after !== "" || isNewerThanSchema(talosVersion))
  );
  return [
    ...identity,
    ...refusal === undefined ? [] : [
      lineOfReason(
        "warning",
        CheckReason.UpgradeFirst(
          `Talos ${talosVersion} refuses the configuration (${refusal}), and ${target} accepts it`,
        ),
      ),
    ],
    ...reboot !== undefined ? linesOf("warning", "RebootRequired", reboot) : unknown.length > 0
      ? [
        notChecked(
          `whether Talos accepts ${subjectOf(unknown)} without a reboot`,
          NEEDS_NEWER_BATUTA,
        ),
      ]
      : [lineOf(
        "info",
        { code: "NoReboot", message: `Talos accepts ${subjectOf(changes)} without a reboot` },
        isWorthTrying(changes, risks) ? TRY_FIRST : "",
      )],
    ...describeEtcdRestart(config, version, changes),
    ...describeDelays(onTalos(changes, version), reboot !== undefined),
  ];
}
