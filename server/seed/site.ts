// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Stores the configured site settings as a new revision if they have changed. No cluster changes:
 * each keeps its revision until a user chooses another.
 *
 * @module
 */

import { create, equals } from "@bufbuild/protobuf";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { peekResource, putResource } from "../../lib/cosi/typed.ts";
import { type SiteRevisionSpec, SiteRevisionSpecSchema } from "../../proto/gen/batuta/site_pb.ts";
import {
  MOVED_REVISION_PREFIX,
  Site,
  SITE_ID,
  SiteRevision,
  SiteSecret,
} from "../../resources/site/site.ts";
import { readCaBundle } from "../config/ca_bundle.ts";
import { netbootScriptUrl } from "../config/netboot_section.ts";
import type { Config } from "../config/parse_config.ts";
import { registryMirrorUrls } from "../config/registry_section.ts";

/** Writes the Site, and a revision if the settings differ from the latest one. */
export async function seedSite(state: StateCore, config: Config): Promise<void> {
  // Revisions are never deleted, so their count is the latest number.
  let number =
    state.snapshot(SiteRevision).filter(({ metadata }) =>
      !metadata.id.startsWith(MOVED_REVISION_PREFIX)
    ).length;
  const latest = peekResource(state, SiteRevision, String(number))?.spec ??
    create(SiteRevisionSpecSchema);
  const next = String(number + 1);
  const value = encodeURIComponent(config.site.proxy.password?.reveal() ?? "");
  const known = peekResource(state, SiteSecret, latest.proxy?.passwordRevision ?? "");
  const passwordRevision = value === ""
    ? ""
    : known?.spec.value === value
    ? known.metadata.id
    : next;
  const spec = settingsOf(config, passwordRevision);
  if (!equals(SiteRevisionSpecSchema, spec, latest)) {
    if (passwordRevision === next) {
      await putResource(state, SiteSecret, { id: next, spec: { value } });
    }
    await putResource(state, SiteRevision, { id: next, spec });
    number++;
  }
  const { enabled, allowedNetworks } = config.netboot;
  await putResource(state, Site, {
    id: SITE_ID,
    spec: {
      revision: number === 0 ? "" : String(number),
      ...enabled && { netbootUrl: netbootScriptUrl(config), netbootNetworks: [...allowedNetworks] },
    },
  });
}

function settingsOf(config: Config, passwordRevision: string): SiteRevisionSpec {
  const { caBundle, registryMirrors, timeServers, proxy } = config.site;
  const ownMirrors = registryMirrorUrls(config);
  const ownTime = config.ntp.enabled ? [config.machineApiAdvertisedUrl.host] : [];
  const mirrors = registryMirrors.map((mirror) => ({
    ...mirror,
    endpoints: [...mirror.endpoints],
  }));
  if (ownMirrors.length > 0 && !mirrors.some(({ registry }) => registry === "*")) {
    const skipFallback = config.registry.offline;
    mirrors.push({ registry: "*", endpoints: ownMirrors, overridePath: false, skipFallback });
  }
  const serverHosts = [
    config.machineApiAdvertisedUrl.host,
    ...ownMirrors.map((url) => new URL(url).hostname.replace(/^\[|\]$/g, "")),
  ];
  return create(SiteRevisionSpecSchema, {
    caBundle: caBundle === undefined ? "" : readCaBundle(caBundle),
    mirrors,
    timeServers: timeServers.length > 0 ? [...new Set(timeServers)] : ownTime,
    ...proxy.url !== undefined && {
      proxy: {
        url: proxy.url,
        username: proxy.username,
        passwordRevision,
        noProxy: [...new Set([...proxy.forServer ? [] : serverHosts, ...proxy.noProxy.flat()])],
        forServer: proxy.forServer,
      },
    },
    builtIn: [...ownMirrors, ...ownTime],
  });
}
