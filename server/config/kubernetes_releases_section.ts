// SPDX-License-Identifier: AGPL-3.0-or-later

/** The `kubernetesReleases` section of the server configuration. @module */

import { optionalKey, section, type ValueOf } from "../../lib/lang/config/schema.ts";
import { parseOrigin } from "../../lib/lang/config/values.ts";
import { kubernetesRepository } from "../../lib/lang/distribution.ts";
import type { Endpoint } from "../../adapters/registry/origin.ts";
import { parseReference, registryUrl, type Repository } from "../../adapters/registry/reference.ts";
import { flag } from "./keys.ts";

/** How the server learns of Kubernetes releases. */
export const KUBERNETES_RELEASES = section({
  discover: flag(
    true,
    "Offers the Kubernetes releases whose images are all in `kubernetesRegistry`, each with the " +
      "Talos versions that support it. Has no effect with `registry.offline`.",
  ),
  registryUrl: optionalKey({
    syntax: "URL",
    doc: "Lists the tags at this URL instead, such as a mirror or a registry without TLS.",
    parse: parseOrigin,
  }),
});

/** The settings that decide where releases are discovered. */
export interface ReleaseSettings {
  readonly kubernetesReleases: ValueOf<typeof KUBERNETES_RELEASES>;
  readonly images: { readonly kubernetesRegistry: string };
  readonly registry: { readonly offline: boolean };
}

/** The kubelet's image is built by another project, and can appear days after the others. */
const COMPONENTS = [
  "kubelet",
  "kube-apiserver",
  "kube-controller-manager",
  "kube-scheduler",
  "kube-proxy",
];

/** The repositories that must all have a release's tag; none if discovery is off. */
export function releaseRepositories(settings: ReleaseSettings): Repository[] {
  if (!settings.kubernetesReleases.discover || settings.registry.offline) return [];
  return COMPONENTS.map((component) =>
    parseReference(kubernetesRepository(settings.images.kubernetesRegistry, component))
  );
}

/** Where the tags of a registry's host are listed. */
export function releaseEndpoint({ kubernetesReleases }: ReleaseSettings, host: string): Endpoint {
  const url = kubernetesReleases.registryUrl;
  return url === undefined ? { url: registryUrl(host) } : { url, isMirror: true };
}

/** Identifies the origin of a discovered list; empty if discovery is off. */
export function releaseSourceOf(settings: ReleaseSettings): string {
  return releaseRepositories(settings).slice(0, 2)
    .map(({ host, name }) => `${releaseEndpoint(settings, host).url}/${name}`).join(" ");
}
