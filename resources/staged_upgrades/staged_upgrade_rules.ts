// SPDX-License-Identifier: AGPL-3.0-or-later

/** Validates a StagedUpgradeConfig. Its clusters need not exist yet. @module */

import { sh } from "../../lib/base/shell.ts";
import { defineRules, onWrite, type Rule } from "../rules.ts";
import { howToOffer } from "../kubernetes/kubernetes_release.ts";
import { OfferedTalosVersion } from "../talos/talos_version.ts";
import {
  MAX_CLUSTERS,
  planChanges,
  settingsOf,
  StagedUpgradeConfig,
} from "./staged_upgrade_config.ts";
import { isUnderWay, StagedUpgrade } from "./staged_upgrade.ts";
import { APPROVALS } from "./summary.ts";

type UpgradeRule = Rule<typeof StagedUpgradeConfig.schema>;

/** The most waves of one staged upgrade. */
export const MAX_WAVES = 20;
const MAX_TEXT_LENGTH = 1_000;
/** The longest time between two waves. */
export const MAX_SOAK_SECONDS = 30 * 24 * 3_600;

/** The rule for the setting `approval`. */
export const APPROVAL_RULE = `must be "${APPROVALS.join('" or "')}"`;

const checkForm: UpgradeRule = ({ metadata: { id }, spec }, refuse) => {
  const { selector, clusters, waves, soakSeconds, ...rest } = settingsOf(spec);
  if (!/^[a-z\d][a-z\d.-]{0,62}$/.test(id)) {
    refuse("metadata.id", 'must be up to 63 lower-case letters, digits, "." and "-"');
  }
  if ((selector === "") === (clusters.length === 0)) {
    refuse("spec", "must choose the clusters either by a label selector or by their names");
  }
  if (rest.talosVersion + rest.kubernetesVersion === "" && rest.change === undefined) {
    refuse("spec", "needs a Talos version, a Kubernetes version or both");
  }
  if (!["", ...APPROVALS].includes(rest.approval)) {
    refuse("spec.approval", APPROVAL_RULE, spec.approval);
  }
  if (Object.values(spec).flat().some((value) => String(value).length > MAX_TEXT_LENGTH)) {
    refuse("spec", `has a selector, name or version of over ${MAX_TEXT_LENGTH} characters`);
  } else if (!(soakSeconds >= 0 && soakSeconds <= MAX_SOAK_SECONDS)) {
    refuse("spec.soak", "must be a duration from 0s to 30d", spec.soak);
  }
  const limit = (field: string, count: number, most: number) =>
    count > most && refuse(`spec.${field}`, `is limited to ${most}`, count);
  limit("clusters", clusters.length, MAX_CLUSTERS);
  limit("concurrency", rest.concurrency, MAX_CLUSTERS);
  limit("waves", waves.length, MAX_WAVES);
};

const checkChange: UpgradeRule = ({ spec }, refuse) => {
  const { change, talosVersion, kubernetesVersion, allManifests, maxFailures } = settingsOf(spec);
  if (change === undefined) return;
  const { patch, set, weight, siteRevision, gitSource } = change;
  if ([patch, siteRevision, gitSource].filter(Boolean).length !== 1) {
    refuse("spec.change", "must have either a patch, a site revision or a git source");
  }
  if (talosVersion + kubernetesVersion !== "" || allManifests) {
    refuse("spec.change", "cannot be combined with versions or manifests");
  }
  if (maxFailures > 0) {
    refuse("spec.maxFailures", "must be 0, because the first failure stops a change", maxFailures);
  }
  for (const [field, name] of Object.entries({ patch, set, siteRevision, gitSource })) {
    if (/^[^\s/\p{C}]{0,100}$/u.test(name)) continue;
    const rule = 'must be at most 100 characters, without spaces and "/"';
    refuse(`spec.change.${field}`, rule, name.slice(0, 100));
  }
  if (weight > 999) refuse("spec.change.weight", "must be from 0 to 999", weight);
};

const checkSelectors: UpgradeRule = ({ spec, stored }, refuse, { problemOf }) => {
  const { selector, waves } = settingsOf(spec);
  const before = stored && settingsOf(stored.spec);
  const check = (field: string, text: string): void => {
    if (text === before?.selector || before?.waves.includes(text)) return;
    const problem = text && problemOf.labelSelector(text);
    if (problem) refuse(field, `is invalid: ${problem}`);
  };
  check("spec.selector", selector);
  for (const wave of waves) if (!wave.endsWith("%")) check("spec.waves", wave);
};

const checkPlan: UpgradeRule = ({ metadata: { id }, spec, stored }, refuse, { find, list }) => {
  const settings = settingsOf(spec);
  const [changed] = planChanges(settings, stored && settingsOf(stored.spec));
  if (changed === undefined) return;
  if (stored && (stored.spec.change ?? spec.change)) {
    return refuse(`spec.${changed}`, "cannot change in a staged patch; start another one");
  }
  const status = stored && find(StagedUpgrade, id)?.spec;
  if (status && isUnderWay(status)) {
    const advice = `wait for its end, or run "${sh`batuta ctl rollout skip fleet/${id}`}"`;
    refuse(`spec.${changed}`, `cannot change once the staged upgrade has started; ${advice}`);
  }
  const isOffered = (field: "talosVersion" | "kubernetesVersion", all: string[], scope = "") => {
    if (settings[field] === "" || all.includes(settings[field])) return true;
    const known = [...new Set(all)].join(", ");
    const advice = field === "kubernetesVersion" ? `; ${howToOffer(settings[field])}` : "";
    refuse(
      `spec.${field}`,
      `is not offered${scope}; available versions: ${known}${advice}`,
      spec[field],
    );
  };
  const [offers, { talosVersion }] = [list(OfferedTalosVersion), settings];
  if (!isOffered("talosVersion", offers.map(({ metadata }) => metadata.id))) return;
  const supported = offers.filter(({ metadata }) => [metadata.id, ""].includes(talosVersion))
    .flatMap(({ spec }) => spec.compatibleKubernetesVersions);
  isOffered("kubernetesVersion", supported, talosVersion && ` with Talos ${talosVersion}`);
};

/** The rules of StagedUpgradeConfig. */
export const stagedUpgradeRules = defineRules({
  type: StagedUpgradeConfig,
  form: [onWrite(checkForm), onWrite(checkChange)],
  meaning: [onWrite(checkSelectors), onWrite(checkPlan)],
});
