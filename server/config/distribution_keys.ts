// SPDX-License-Identifier: AGPL-3.0-or-later

/** The `distribution` setting, and the keys that override its defaults. @module */

import { optionalKey, type Parsed, parserOf, type ValueOf } from "../../lib/lang/config/schema.ts";
import { anyCasePattern } from "../../lib/lang/json_schema.ts";
import { parseOneOf, parseOrigin } from "../../lib/lang/config/values.ts";
import { type Distribution, DISTRIBUTION_IDS, DISTRIBUTIONS } from "../../lib/lang/distribution.ts";
import type { IMAGE_FACTORY } from "./image_factory_section.ts";

function parseRegistry(value: unknown): Parsed<string> {
  const text = typeof value === "string" ? value.trim().replace(/\/+$/, "") : " ";
  return /^$|^(?:[\w.-]+|\[[\da-f:]+\])(?::\d{1,5})?(?:\/[a-z\d][a-z\d._-]*)*$/.test(text)
    ? { ok: text }
    : { rule: "must be a host and a path without a scheme, such as registry.altlinux.org/p11" };
}

/** The top-level keys. */
export const DISTRIBUTION_KEYS = {
  distribution: optionalKey({
    syntax: "talos, alt",
    doc: "Talos Linux or ALT Orchestra. Selects the image factory, image and file names, " +
      "versions, Kubernetes registry and discovery service of new clusters.",
    parse: parserOf(
      { type: "string", pattern: anyCasePattern(DISTRIBUTION_IDS), examples: DISTRIBUTION_IDS },
      (value) =>
        parseOneOf(DISTRIBUTION_IDS)(
          typeof value === "string" ? value.trim().toLowerCase() : value,
        ),
    ),
  }),
  kubernetesRegistry: optionalKey({
    syntax: "host/path",
    doc: "Registry of the kubelet, kube-proxy and control plane images of new clusters. " +
      "Default: the distribution's. If empty: upstream's.",
    parse: parseRegistry,
  }),
  publicDiscoveryEndpoint: optionalKey({
    syntax: "URL",
    doc: "Discovery service of new clusters. Default: the distribution's.",
    parse: parseOrigin,
  }),
};

type Keys =
  & { readonly [K in keyof typeof DISTRIBUTION_KEYS]?: ValueOf<typeof DISTRIBUTION_KEYS[K]> }
  & { readonly imageFactory: ValueOf<typeof IMAGE_FACTORY> };

/** A server without `distribution` uses ALT's factory with upstream's names. */
const UNSET: Distribution = { ...DISTRIBUTIONS.talos, factory: DISTRIBUTIONS.alt.factory };

/** The distribution's defaults, with the overrides of the configuration. */
export function resolveDistribution(keys: Keys): Distribution {
  const defaults = keys.distribution === undefined ? UNSET : DISTRIBUTIONS[keys.distribution];
  const { baseUrl, installerImage, filePrefix } = keys.imageFactory;
  return {
    name: defaults.name,
    factory: baseUrl ?? defaults.factory,
    installerImage: installerImage ?? defaults.installerImage,
    filePrefix: filePrefix ?? defaults.filePrefix,
    kubernetesRegistry: keys.kubernetesRegistry ?? defaults.kubernetesRegistry,
    discoveryEndpoint: keys.publicDiscoveryEndpoint ?? defaults.discoveryEndpoint,
  };
}
