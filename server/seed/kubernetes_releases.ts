// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Learns Kubernetes releases from the tags of their images, and offers them together with those
 * that Admins add. The last list is stored, so nothing ever waits for a registry.
 *
 * @module
 */

import type { Clock } from "../../lib/base/clock.ts";
import { CodedError, formatError } from "../../lib/base/errors.ts";
import type { Logger } from "../../lib/base/log.ts";
import { compareVersions } from "../../lib/lang/version.ts";
import type { Reconciler } from "../../lib/cosi/engine/reconciler.ts";
import type { State } from "../../lib/cosi/state/state.ts";
import { findResource, putResource, removeResource } from "../../lib/cosi/typed.ts";
import { connectOrigins } from "../../adapters/registry/origin.ts";
import {
  isReleaseVersion,
  KubernetesRelease,
  KubernetesReleaseList,
  RELEASE_LIST_ID,
} from "../../resources/kubernetes/kubernetes_release.ts";
import {
  releaseEndpoint,
  releaseRepositories,
  type ReleaseSettings,
  releaseSourceOf,
} from "../config/kubernetes_releases_section.ts";
import { type Offers, seedTalosVersions } from "./versions.ts";
import { TalosRelease } from "../../resources/talos/talos_release.ts";

const ASK_AGAIN_MS = 6 * 3_600_000;
const RETRY_MS = 15 * 60_000;
const TIMEOUT_MS = 5 * 60_000;
const MAX_RELEASES = 500;

/** The final releases that have a tag in every repository, oldest first. */
async function listReleases(settings: ReleaseSettings, signal: AbortSignal): Promise<string[]> {
  const origins = connectOrigins((host) => releaseEndpoint(settings, host));
  let common: Set<string> | undefined;
  for (const repository of releaseRepositories(settings)) {
    const tags = new Set(await origins.tags(repository, signal));
    common = common?.intersection(tags) ?? tags;
  }
  const releases = [...common ?? []].flatMap((tag) => /^v([\d.]+)$/.exec(tag)?.[1] ?? [])
    .filter(isReleaseVersion).sort(compareVersions).slice(-MAX_RELEASES);
  if (releases.length > 0) return releases;
  throw new CodedError("notFound", "No tag such as v1.34.1 is on all five Kubernetes images");
}

/** Each has its own queue, so an Admin's release is offered while a registry hangs. */
export function kubernetesReleaseReconcilers(
  state: State,
  config: Offers,
  { clock, log }: { readonly clock: Pick<Clock, "nowMs">; readonly log: Logger },
): [discovery: Reconciler, offers: Reconciler] {
  const [id, source] = [RELEASE_LIST_ID, releaseSourceOf(config)];
  const discover: Reconciler["reconcile"] = async (_key, signal) => {
    const stored = (await findResource(state, KubernetesReleaseList, id))?.spec;
    if (source === "") return stored && await removeResource(state, KubernetesReleaseList, id);
    const { versions = [], listedMs = 0 } = stored?.source === source ? stored : {};
    const ageMs = clock.nowMs() - listedMs;
    if (ageMs >= 0 && ageMs < ASK_AGAIN_MS) return ASK_AGAIN_MS - ageMs;
    const spec = { source, versions, listedMs, error: "" };
    try {
      const limited = AbortSignal.any([signal, AbortSignal.timeout(TIMEOUT_MS)]);
      spec.versions = await listReleases(config, limited);
      spec.listedMs = clock.nowMs();
    } catch (error) {
      if (signal.aborted) return;
      log.warn("cannot list the Kubernetes releases of the registry", { error });
      spec.error = formatError(error);
    }
    await putResource(state, KubernetesReleaseList, { id, spec });
    return spec.error === "" ? ASK_AGAIN_MS : RETRY_MS;
  };
  return [{ name: "versions.KubernetesDiscovery", keys: () => [id], reconcile: discover }, {
    name: "versions.KubernetesOffers",
    keys: () => ["all"],
    watches: [[KubernetesRelease, () => ["all"]], [KubernetesReleaseList, () => ["all"]], [
      TalosRelease,
      () => ["all"],
    ]],
    reconcile: () => seedTalosVersions(state, config),
  }];
}
