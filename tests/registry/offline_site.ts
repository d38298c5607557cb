// SPDX-License-Identifier: AGPL-3.0-or-later

/** Starts a server in this process that has only offline bundles. @module */

import { silentLogger } from "../../lib/base/log.ts";
import { parseConfig } from "../../server/config/parse_config.ts";
import { startServer } from "../../server/serve.ts";
import { freeTcpPort, freeUdpPort } from "../support/ports.ts";
import { JOIN_TOKEN } from "../support/server_process.ts";
import { OFFLINE_FACTORY } from "../support/small_bundle.ts";

/** The bundles belong in `DIRECTORY/registry`. `registry` adds keys to that section. */
export async function startOfflineSite(directory: string, registry: object = {}) {
  const [port, udpPort] = [freeTcpPort(), freeUdpPort()];
  const joinUrl = `grpc://127.0.0.1:${port}`;
  const configPath = `${directory}/batuta.yaml`;
  const text = JSON.stringify({
    machineApiAdvertisedUrl: joinUrl,
    kubernetesReleases: { discover: false },
    api: { bindAddress: "127.0.0.1:0" },
    siderolink: {
      bindAddress: `127.0.0.1:${port}`,
      allowLocalAdvertised: true,
      initialJoinToken: JOIN_TOKEN,
    },
    wireguard: { mode: "user", port: udpPort, advertisedEndpoint: `127.0.0.1:${udpPort}` },
    state: { kind: "memory" },
    machineStore: { path: `${directory}/machines.sqlite` },
    compression: { dictionaryPath: `${directory}/config.1.zdict` },
    serviceAccountKeyType: "ecdsa-p256",
    imageFactory: { baseUrl: OFFLINE_FACTORY, pxeBaseUrl: OFFLINE_FACTORY },
    talosVersions: [{ version: "1.11.6", kubernetes: ["1.33.1"] }],
    registry: {
      enabled: true,
      offline: true,
      bindAddress: `127.0.0.1:${freeTcpPort()}`,
      ...registry,
    },
  });
  await Deno.writeTextFile(configPath, text);
  const server = await startServer(parseConfig(text), { log: silentLogger });
  return { ...server, joinUrl, configPath, [Symbol.asyncDispose]: server.close };
}
