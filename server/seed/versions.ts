// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Publishes the Talos and Kubernetes versions that clusters may use: the configured versions and,
 * optionally, the image factory's, the registry's and those that Admins add.
 *
 * The factory's last response is stored, so startup never waits for the factory.
 *
 * @module
 */

import type { Clock } from "../../lib/base/clock.ts";
import { CodedError } from "../../lib/base/errors.ts";
import { createKeyedLock } from "../../lib/base/keyed_lock.ts";
import type { Logger } from "../../lib/base/log.ts";
import type { ResourceType } from "../../lib/cosi/resource.ts";
import type { State } from "../../lib/cosi/state/state.ts";
import { findResource, findResources, putResource, removeResource } from "../../lib/cosi/typed.ts";
import { talosInside } from "../../lib/lang/distribution.ts";
import { compareVersions, talosMinor } from "../../lib/lang/version.ts";
import { compareKeys } from "../../lib/lang/yaml/key_order.ts";
import {
  KubernetesRelease,
  KubernetesReleaseList,
} from "../../resources/kubernetes/kubernetes_release.ts";
import { KubernetesVersion } from "../../resources/kubernetes/upgrade.ts";
import { ANNOTATION_TALOS_VERSION } from "../../resources/labels.ts";
import { Quirks } from "../../resources/media/media.ts";
import { talosOf, whyNoKubernetesOn } from "../../resources/talos/compatibility.ts";
import {
  FIRST_KNOWN_MINOR,
  FIRST_MINOR_WITH,
  isUnknownTalos,
} from "../../resources/talos/minors.ts";
import { OfferedTalosVersion } from "../../resources/talos/talos_version.ts";
import { type ReleaseSettings, releaseSourceOf } from "../config/kubernetes_releases_section.ts";
import type { Config, OfferedVersion } from "../config/parse_config.ts";
import { describeNewerRelease, describeWithheld } from "./version_notices.ts";
import { isNextTalos, NEXT_TALOS, TalosRelease } from "../../resources/talos/talos_release.ts";

/** The settings that decide the offers. */
export type Offers =
  & Pick<Config, "talosVersions" | "imageFactory" | "factoryUrls" | "distribution">
  & ReleaseSettings;

/** A final release of ALT Orchestra. */
const ALT_RELEASE = /^[1-9]\d\.\d{1,3}(?:\.\d{1,3})?$/;
const MAX_RELEASES = 500;
const MAX_WITHHELD = 50;
/** Each inspection may make the factory build an installer. */
const MAX_INSPECTIONS = 20;
const ASK_AGAIN_MS = 3_600_000;
const RETRY_MS = 300_000;

/** Serializes the writes for the factory and for bundles, which would remove each other's versions. */
const withWriteLock = createKeyedLock<State>();

/**
 * Writes the resources of each offered version and removes those that are no longer offered.
 *
 * @param releases The factory's releases. If absent, the stored list is used.
 * @param inspected The Talos versions inside releases whose number does not tell.
 */
export function seedTalosVersions(
  state: State,
  config: Offers,
  releases?: readonly string[],
  inspected: ReadonlyMap<string, string> = new Map(),
): Promise<void> {
  return withWriteLock(state, () => writeVersions(state, config, releases, inspected));
}

async function writeVersions(
  state: State,
  config: Offers,
  releases: readonly string[] | undefined,
  inspected: ReadonlyMap<string, string>,
): Promise<void> {
  const { base } = config.factoryUrls;
  const stored = await findResources(state, OfferedTalosVersion);
  const known = new Map(
    stored.filter(({ spec }) => spec.imageFactoryUrl === base)
      .map((offer) => [offer.metadata.id, talosOf(offer)] as const)
      .concat(stored.flatMap(({ spec }) => Object.entries(spec.withheldReleases))),
  );
  const listed = finalReleasesOf(
    releases ?? [...known.keys()],
    new Map([...known, ...inspected]),
    config,
  );
  const fetched = offersOf(await selectAllowed(state, listed), config);
  const isWithheld = ({ version, talos }: Release): boolean =>
    isUnknownTalos(talos) && !fetched.some((offer) => offer.version === version);
  const offered = [...config.talosVersions, ...fetched];
  const newest = offered.toSorted((a, b) => compareVersions(a.talos, b.talos)).at(-1);
  const withheld = config.imageFactory.kubernetesVersions.length === 0
    ? []
    : listed.filter(isWithheld).slice(-MAX_WITHHELD);
  const { kubernetesOf, discoveredOf } = await readReleases(state, config);
  for (const offer of offered) {
    const { version, talos, deprecated } = offer;
    const minor = talosMinor(talos);
    const later = offer === newest ? withheld : [];
    const withheldReleases = Object.fromEntries(later.map((each) => [each.version, each.talos]));
    const notices = [
      describeNewerRelease(talos),
      describeWithheld(withheldReleases),
    ];
    await putResource(state, Quirks, {
      id: version,
      spec: {
        supportsUnifiedInstaller: minor >= FIRST_MINOR_WITH.unifiedInstaller,
        supportsFactoryTalosctl: minor >= FIRST_MINOR_WITH.factoryTalosctl,
        supportsEmbeddedConfig: minor >= FIRST_MINOR_WITH.embeddedConfig,
      },
    });
    await putResource(state, OfferedTalosVersion, {
      id: version,
      spec: {
        version,
        compatibleKubernetesVersions: kubernetesOf(offer),
        discoveredKubernetesVersions: discoveredOf(offer),
        deprecated,
        upgradableTalosVersions: advisedAfter(offer, offered),
        imageFactoryUrl: fetched.includes(offer) ? base : "",
        notice: notices.filter(Boolean).join("; "),
        withheldReleases,
      },
      annotations: { [ANNOTATION_TALOS_VERSION]: talos },
    });
  }
  const kubernetes = new Set(offered.flatMap(kubernetesOf));
  for (const version of kubernetes) {
    await putResource(state, KubernetesVersion, { id: version, spec: { version } });
  }
  const versions = new Set(offered.map(({ version }) => version));
  await keepOnly(state, OfferedTalosVersion, versions);
  await keepOnly(state, Quirks, versions);
  await keepOnly(state, KubernetesVersion, kubernetes);
}

/** The Kubernetes versions of an offer are its own, and the releases that its Talos supports. */
async function readReleases(
  state: State,
  config: Offers,
): Promise<Record<"kubernetesOf" | "discoveredOf", (offer: OfferedVersion) => string[]>> {
  const [list] = await findResources(state, KubernetesReleaseList);
  const chosen = await findResources(state, KubernetesRelease);
  const withdrawn = new Set(
    chosen.filter(({ spec }) => spec.withdrawn).map(({ metadata }) => metadata.id),
  );
  const releases = [
    ...list?.spec.source === releaseSourceOf(config) ? list.spec.versions : [],
    ...chosen.map(({ metadata }) => metadata.id),
  ];
  const kubernetesOf = ({ talos, kubernetes }: OfferedVersion): string[] => {
    const more = releases.filter((each) => whyNoKubernetesOn(talos, each) === undefined);
    const all = [...new Set([...kubernetes, ...more]).difference(withdrawn)];
    return more.length === 0 ? all : all.sort(compareVersions);
  };
  const discoveredOf = (offer: OfferedVersion): string[] =>
    kubernetesOf(offer).filter((each) =>
      !offer.kubernetes.includes(each) && !chosen.some(({ metadata }) => metadata.id === each)
    );
  return { kubernetesOf, discoveredOf };
}

async function keepOnly(state: State, type: ResourceType, ids: ReadonlySet<string>): Promise<void> {
  for (const { metadata } of await state.list(type)) {
    if (!ids.has(metadata.id)) await removeResource(state, type, metadata.id, metadata.owner);
  }
}

/** Whether the server must read a release's installer to learn the Talos version inside. */
function needsInspection(version: string, { distribution, talosVersions }: Offers): boolean {
  return distribution === "alt" && ALT_RELEASE.test(version) &&
    !talosVersions.some((configured) => configured.version === version);
}

type Release = Pick<OfferedVersion, "version" | "talos">;

/** The factory's releases that are not configured. Pre-releases must be configured. */
function finalReleasesOf(
  releases: readonly string[],
  inspected: ReadonlyMap<string, string>,
  config: Offers,
): Release[] {
  return [...new Set(releases)]
    .filter((release) => !config.talosVersions.some(({ version }) => version === release))
    .map((version) => ({
      version,
      talos: needsInspection(version, config)
        ? inspected.get(version) ?? talosInside(version) ?? ""
        : version,
    }))
    .filter(({ talos }) => /^1\.\d+\.\d{1,3}$/.test(talos));
}

/** The tested releases, and those of the next minor version if an Admin has opted into it. */
async function selectAllowed(state: State, listed: readonly Release[]): Promise<Release[]> {
  const offersNext = await findResource(state, TalosRelease, NEXT_TALOS) !== undefined;
  return listed.filter(({ talos }) => isNextTalos(talos) ? offersNext : !isUnknownTalos(talos));
}

/** Selects the releases to offer. */
function offersOf(releases: readonly Release[], config: Offers): OfferedVersion[] {
  return releases
    .filter(({ talos }) => talosMinor(talos) >= FIRST_KNOWN_MINOR)
    .map(({ version, talos }) => ({
      version,
      talos,
      kubernetes: config.imageFactory.kubernetesVersions.filter((each) =>
        whyNoKubernetesOn(talos, each) === undefined
      ),
      deprecated: false,
    }))
    .filter(({ kubernetes }) => kubernetes.length > 0).slice(-MAX_RELEASES);
}

/**
 * Lists the recommended target versions. Talos tests upgrades only between adjacent minor versions.
 */
function advisedAfter(from: OfferedVersion, offered: readonly OfferedVersion[]): string[] {
  return offered
    .filter((to) =>
      to !== from && !to.deprecated && Math.abs(talosMinor(to.talos) - talosMinor(from.talos)) <= 1
    )
    .map(({ version }) => version).sort((a, b) => compareKeys(a, b));
}

interface Following {
  readonly factory: { versions(signal: AbortSignal): Promise<readonly string[]> };
  /** Reads the Talos version inside a release that has its own number. */
  readonly inspect?: (version: string, signal: AbortSignal) => Promise<string>;
  readonly clock: Clock;
  readonly log: Logger;
  readonly signal: AbortSignal;
}

/** Offers each release that is not offered yet, as soon as the Talos version inside is known. */
async function inspectReleases(
  state: State,
  config: Offers,
  releases: readonly string[],
  { inspect, log, signal }: Following,
): Promise<void> {
  const inspected = new Set(
    (await findResources(state, OfferedTalosVersion))
      .flatMap(({ metadata, spec }) => [metadata.id, ...Object.keys(spec.withheldReleases)]),
  );
  const unknown = releases.filter((version) =>
    needsInspection(version, config) && !inspected.has(version) && !talosInside(version)
  );
  for (const version of unknown.slice(-MAX_INSPECTIONS)) {
    if (inspect === undefined || signal.aborted) return;
    try {
      const talos = await inspect(version, signal);
      await seedTalosVersions(state, config, releases, new Map([[version, talos]]));
    } catch (error) {
      if (signal.aborted) return;
      const reason = `release ${version} is not offered until talosVersions lists it`;
      log.warn("cannot read the Talos version of a release", { reason, error });
    }
  }
}

/**
 * Polls the factory's releases until the signal aborts, if `imageFactory.kubernetesVersions` is
 * set.
 */
export async function followFactoryVersions(
  state: State,
  config: Offers,
  following: Following,
): Promise<void> {
  const { factory, clock, log, signal } = following;
  while (config.imageFactory.kubernetesVersions.length > 0 && !signal.aborted) {
    try {
      const releases = await factory.versions(signal);
      // A factory that has just started may return an empty list.
      if (releases.length === 0) {
        throw new CodedError("unavailable", "The image factory lists no version of Talos");
      }
      await seedTalosVersions(state, config, releases);
      await inspectReleases(state, config, releases, following);
      await clock.sleep(ASK_AGAIN_MS, signal);
    } catch (error) {
      if (!signal.aborted) {
        log.warn("cannot fetch Talos versions from the image factory", { error });
      }
      await clock.sleep(RETRY_MS, signal);
    }
  }
}
