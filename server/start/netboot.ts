// SPDX-License-Identifier: AGPL-3.0-or-later

/** Opens the port from which machines boot. @module */

import { Buffer } from "node:buffer";
import { fetchStream } from "../../lib/base/http_client.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { formatMachineApiUrl } from "../../lib/lang/config/address.ts";
import { bootFileName } from "../../lib/lang/distribution.ts";
import { parsePeerIp, subnetContains } from "../../lib/lang/ip.ts";
import { writeYaml } from "../../lib/lang/yaml/write.ts";
import { serveFiles } from "../../adapters/registry/http.ts";
import type { StreamListener } from "../../lib/rpc/stream/stream.ts";
import { listenTcp } from "../../lib/rpc/stream/tcp.ts";
import { makeJoinConfig } from "../../talos/config/join_config.ts";
import {
  proxyArguments,
  withSiteDocuments,
} from "../../controllers/config/image/site_arguments.ts";
import { connectImageFactory } from "../api/schematics.ts";
import { netbootScriptUrl } from "../config/netboot_section.ts";
import type { Config } from "../config/parse_config.ts";
import { EVENTS_PORT, LOGS_PORT } from "../config/tunnel_ports.ts";
import { createBootFiles, type FactoryFiles } from "../machine_services/netboot/boot_files.ts";
import { netbootHandler } from "../machine_services/netboot/handler.ts";
import { tokenlessSchematic } from "../machine_services/netboot/schematic.ts";
import { createBootTokens } from "../machine_services/netboot/tokens.ts";
import { customizationWithSite, joinCaOf, publicSite, talosMinorOf } from "../seed/site_media.ts";
import { netbootDirectoryOf } from "../config/netboot_section.ts";
import { type Context, inBackground } from "./context.ts";
import { withJoinCa } from "../../talos/config/join_ca.ts";

/** Serves network boot if it is enabled. */
export function startNetboot(context: Context, state: StateCore): void {
  const { config, clock, log, signal, cleanup, bundles } = context;
  const { enabled, talosVersion: version, schematic, bindAddress, ...netboot } = config.netboot;
  if (!enabled || version === undefined) return;
  const site = publicSite(state);
  const factory = config.registry.offline ? undefined : factoryFiles(context, state, version);
  const files = createBootFiles({ version, schematic, bundles, factory, signal });
  const url = netbootScriptUrl(config);
  const siteConfig = withJoinCa(
    withSiteDocuments("", site, talosMinorOf(state, version)),
    joinCaOf(state),
  );
  const handler = netbootHandler({
    state,
    origin: new URL(url).origin,
    version,
    findFile: files.find,
    issueToken: createBootTokens({
      state,
      clock,
      lifetimeMs: netboot.tokenLifetime,
      maxPending: netboot.maximumPendingTokens,
    }),
    joinArgs: (token, useGrpcTunnel) => joinArgsOf(config, token, useGrpcTunnel),
    extraArgs: [...proxyArguments(site), ...netboot.kernelArgs],
    siteConfig,
    nowMs: () => clock.nowMs(),
    log,
  });
  const listener = listenTcp({ hostname: bindAddress.host, port: bindAddress.port });
  const serving = serveFiles(onlyFrom(listener, netboot.allowedNetworks), handler);
  inBackground(context, serving);
  cleanup.defer(async () => {
    listener.close();
    await Promise.allSettled([serving, files.settled()]);
  });
  log.info("network boot started", { address: url });
}

function joinArgsOf(config: Config, joinToken: string, useGrpcTunnel = false): readonly string[] {
  return makeJoinConfig({
    apiUrl: formatMachineApiUrl(config.machineApiAdvertisedUrl),
    joinToken,
    useGrpcTunnel,
    eventSinkPort: EVENTS_PORT,
    logServerPort: LOGS_PORT,
  }).kernelArgs;
}

function factoryFiles(
  { config, signal }: Context,
  state: StateCore,
  version: string,
): FactoryFiles {
  const { username, password } = config.imageFactory;
  const headers = password &&
    {
      authorization: `Basic ${Buffer.from(`${username}:${password.reveal()}`).toString("base64")}`,
    };
  const factory = connectImageFactory(config.imageFactory);
  // Without a join token, the installed image can keep this schematic.
  const upload = (): Promise<string> => {
    const customization = customizationWithSite(
      { args: joinArgsOf(config, ""), embedded: "", ca: joinCaOf(state) },
      publicSite(state),
      talosMinorOf(state, version),
    );
    const bytes = new TextEncoder().encode(writeYaml({ customization }));
    return factory.upload(bytes, signal);
  };
  const request: FactoryFiles["request"] = (schematic, name, signal) => {
    const file = bootFileName(config.images.filePrefix, version, name);
    const url = `${config.factoryUrls.base}/image/${schematic}/v${version}/${file}`;
    // A redirect to another origin drops the credentials.
    return fetchStream(url, { headers: headers ?? {}, signal, redirect: "follow" });
  };
  const { schematic } = config.netboot;
  return {
    directory: netbootDirectoryOf(config),
    schematic: () =>
      schematic === undefined
        ? upload()
        : tokenlessSchematic({ ...factory, request }, schematic, signal),
    request,
  };
}

/** Closes connections from other networks before anything is read from them. */
function onlyFrom(listener: StreamListener, networks: readonly string[]): StreamListener {
  return {
    port: listener.port,
    close: () => listener.close(),
    async *[Symbol.asyncIterator]() {
      for await (const incoming of listener) {
        const address = parsePeerIp(incoming.remoteAddress)?.toString() ?? "";
        if (networks.some((network) => subnetContains(network, address))) {
          yield { ...incoming, remoteAddress: address };
        } else incoming.stream.close();
      }
    },
  };
}
