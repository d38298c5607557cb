// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The settings that the server changes by itself or in the steps of an operation: the connection to
 * the server, the installation, the load balancer's port, the control planes' addresses, CAs and
 * component versions.
 *
 * @module
 */

import { isDeepStrictEqual } from "node:util";
import { versionOfImage } from "../../../lib/lang/version.ts";
import { type ConfigModel, documentId, encodeConfig, loadConfig } from "../config_load.ts";
import { type Draft, draftOf, put, read, take } from "../convert/draft.ts";
import { parseDocuments } from "../documents.ts";
import { COMPONENTS, settingsOf, withVersions } from "../kubernetes_components.ts";
import { MAIN_KIND } from "../schema/schema.ts";
import { secretsHeaderOf } from "../secret_values.ts";
import { routeInText, setHostEntries } from "./worker_endpoint.ts";

const PLACES: Readonly<Record<string, readonly string[]>> = {
  [MAIN_KIND]: [
    "machine.ca",
    "machine.acceptedCAs",
    "machine.install.disk",
    "machine.install.image",
    "cluster.ca",
    "cluster.acceptedCAs",
    "cluster.controlPlane.endpoint",
  ],
  SideroLinkConfig: ["apiUrl"],
  EventSinkConfig: ["endpoint"],
  "KmsgLogConfig/omni-kmsg": ["url"],
  KubeClusterConfig: ["endpoint"],
  KubeServiceAccountConfig: ["issuer.issuerURL"],
  KubeAPIServerCAConfig: ["issuingCA", "acceptedCAs"],
};

/** Copies the server's settings from `fresh`. If they are the same, `kept` is returned unchanged. */
export function withServerSettings(kept: string, fresh: string): string {
  if (kept === fresh) return kept;
  const [before, wanted] = [loadConfig(kept), loadConfig(fresh)];
  const placed = withPlacesOf(before, wanted);
  const addresses = routeInText(fresh)?.addresses;
  if (!isDeepStrictEqual(addresses, routeInText(kept)?.addresses)) {
    setHostEntries(placed, addresses);
  }
  const text = withVersionsOf(encodeConfig([...placed.values()]), fresh);
  if (text === encodeConfig(before)) return kept;
  return text === encodeConfig(wanted) ? fresh : secretsHeaderOf(kept) + text;
}

function withPlacesOf(model: ConfigModel, wanted: ConfigModel): Draft {
  const [draft, source] = [draftOf(model), draftOf(wanted)];
  for (const document of model) {
    const id = documentId(document);
    for (const path of source.has(id) ? PLACES[id] ?? [] : []) {
      const [old, value] = [read(draft, path, id), read(source, path, id)];
      // Only a rotation adds or removes a setting. Any other is missing because of the generator.
      const isInBoth = old !== undefined && value !== undefined || path.endsWith("acceptedCAs");
      if (!isInBoth || isDeepStrictEqual(old, value)) continue;
      take(draft, path, id);
      if (value !== undefined) put(draft, document.kind, path, value, document.name);
    }
  }
  return draft;
}

function withVersionsOf(config: string, wanted: string): string {
  const versionsOf = (text: string) => {
    const documents = parseDocuments(text);
    return Object.fromEntries(
      COMPONENTS.map((name) => [name, versionOfImage(settingsOf(documents, name).image) ?? ""]),
    );
  };
  const known = Object.values(versionsOf(config)).filter((version) => version !== "");
  return withVersions(config, { versions: versionsOf(wanted), known });
}
