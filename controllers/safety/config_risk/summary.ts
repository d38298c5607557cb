// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reduces a configuration to the few facts that the risk checks compare. @module */

import { LRUCache } from "lru-cache";
import { normalize } from "../../../talos/config/convert/normalize.ts";
import {
  type ConfigDocument,
  type EtcdSettings,
  etcdSettingsOf,
  parseDocuments,
} from "../../../talos/config/documents.ts";
import { type NodeMetadata, nodeMetadataOf } from "../../../talos/config/node_metadata.ts";
import { secretsHeaderOf } from "../../../talos/config/secret_values.ts";
import { documentsOf, redactedText } from "../../config/config_text.ts";
import { findRefusedProbes } from "./anonymous_access.ts";
import { addonsOf, flannelPortOf, isControlPlane, kubePrismPortOf } from "./fields.ts";
import { type Firewall, firewallOf } from "./firewall.ts";
import { type UnknownFlag, unknownFlagsOf } from "./flags.ts";
import { type LinkSettings, linkSettingsOf } from "./links.ts";
import { findMissingDocuments } from "./missing_documents.ts";
import { type Addressing, addressingOf } from "./node_addresses.ts";
import { type Naming, namingOf } from "./node_name.ts";
import { type NeededDocument, neededDocumentsOf } from "./removals.ts";
import { type Versions, versionsOf } from "./rollback_risks.ts";
import { type Scheduling, schedulingOf } from "./scheduling.ts";
import { type Settings, settingsOf } from "./settings.ts";
import { uniqueValuesOf } from "./unique_values.ts";
import { findUnusableValues, type UnusableValue } from "./values.ts";
import { type ConfiguredVolumes, volumesOf } from "./volumes.ts";
import { type UnknownDocuments, unknownDocumentsOf } from "./unknown_documents.ts";

/** A configuration without its secrets. */
export interface ConfigSummary {
  readonly redacted: string;
  readonly isControlPlane: boolean;
  readonly volumes: ConfiguredVolumes;
  readonly settings: Settings;
  readonly versions: Versions;
  readonly firewall: Firewall;
  readonly addons: readonly string[];
  readonly naming: Naming;
  readonly addressing: Addressing;
  readonly links: LinkSettings;
  readonly node: NodeMetadata;
  readonly scheduling: Scheduling;
  readonly uniqueValues: readonly string[];
  readonly needed: readonly NeededDocument[];
  readonly flannelPort: number | undefined;
  readonly kubePrismPort: number | undefined;
  readonly unknown: UnknownDocuments;
  readonly unknownFlags: readonly UnknownFlag[];
  /** Empty for a worker. */
  readonly etcd: EtcdSettings;
  readonly unusable: readonly UnusableValue[];
  /** The unusable values that come from write-only secrets. */
  readonly unusableSecrets: readonly UnusableValue[];
}

/** A waiting machine is checked at each step of a rollout, and most redacted texts are equal. */
const BY_TEXT = new LRUCache<string, ConfigSummary>({ max: 64 });
const BY_DATA = new WeakMap<Uint8Array, ConfigSummary>();

/** Summarizes a redacted configuration, in which static keys have no fingerprints. */
export function summarizeRedacted(redacted: string): ConfigSummary {
  const known = BY_TEXT.get(redacted);
  if (known !== undefined) return known;
  const written = documentsOf(redacted) ?? [];
  const documents = normalize(written);
  const summary = {
    redacted,
    isControlPlane: isControlPlane(documents),
    volumes: volumesOf(documents),
    settings: settingsOf(documents),
    versions: versionsOf(documents),
    firewall: firewallOf(documents),
    addons: addonsOf(documents),
    naming: namingOf(documents),
    addressing: addressingOf(documents),
    links: linkSettingsOf(documents),
    node: nodeMetadataOf(written),
    scheduling: schedulingOf(documents),
    uniqueValues: uniqueValuesOf(documents),
    needed: neededDocumentsOf(documents),
    flannelPort: flannelPortOf(documents),
    kubePrismPort: kubePrismPortOf(documents),
    unknown: unknownDocumentsOf(written),
    unknownFlags: unknownFlagsOf(written),
    etcd: etcdSettingsOf(isControlPlane(documents) ? documents : []),
    unusable: [
      ...findUnusableValues(documents),
      ...findMissingDocuments(written, documents),
      ...findRefusedProbes(written, documents),
    ],
    unusableSecrets: [],
  };
  BY_TEXT.set(redacted, summary);
  return summary;
}

/** Summarizes a generated configuration. */
export function summarize(config: Uint8Array): ConfigSummary {
  const known = BY_DATA.get(config);
  if (known !== undefined) return known;
  let summary = summarizeRedacted(redactedText(config));
  const text = new TextDecoder().decode(config);
  if (summary.redacted !== "" && (secretsHeaderOf(text) !== "" || text.includes("passphrase"))) {
    summary = withSecrets(summary, normalize(parseDocuments(text)));
  }
  BY_DATA.set(config, summary);
  return summary;
}

function withSecrets(summary: ConfigSummary, documents: readonly ConfigDocument[]): ConfigSummary {
  const unusableSecrets = findUnusableValues(documents)
    .filter(({ path }) => !summary.unusable.some((shown) => shown.path === path))
    .map((value) => ({ ...value, problem: "gets a value from a secret that is not valid here" }));
  return { ...summary, volumes: volumesOf(documents), unusableSecrets };
}
