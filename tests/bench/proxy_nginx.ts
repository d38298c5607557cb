// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The baseline of `proxy_bench.ts`: nginx terminates TLS, checks a token, logs the request and
 * impersonates a user, over wireguard-go and kernel TCP.
 *
 * @module
 */

import { SERVER_ADDRESS } from "../../link/addresses.ts";
import { generateKey } from "../../link/wireguard/keys.ts";
import { endChild } from "../support/child_process.ts";
import { freeTcpPort } from "../support/ports.ts";
import { within } from "../support/server_process.ts";
import { MACHINE_ADDRESS, must, run, startWireguardGo } from "../support/wireguard_go.ts";
import type { Route } from "./proxy_client.ts";
import { onProxyCore } from "./proxy_cores.ts";
import { startProgram } from "./line_process.ts";
import type { RelayRequest } from "./proxy_machine.ts";

const TOKEN = crypto.randomUUID();

/** The IDs of the processes that a process has started. */
export async function childrenOf(pid: number): Promise<number[]> {
  const { stdout } = await run("pgrep", "--parent", String(pid));
  return new TextDecoder().decode(stdout).match(/\d+/g)?.map(Number) ?? [];
}

/** nginx serves the API server's own certificate, which is valid for 127.0.0.1. */
function configOf(credentials: string, port: number, apiPort: number): string {
  const temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"];
  return `daemon off; user root; pid nginx.pid; worker_processes 1;
    events { worker_connections 4096; }
    http {
      ${temporary.map((name) => `${name}_temp_path ${name};`).join(" ")}
      access_log access.log combined buffer=64k flush=1s;
      keepalive_requests 1000000; proxy_headers_hash_bucket_size 256;
      upstream api {
        server [${MACHINE_ADDRESS}]:${apiPort};
        keepalive 64; keepalive_requests 1000000;
      }
      server {
        listen 127.0.0.1:${port} ssl;
        ssl_protocols TLSv1.3;
        ssl_certificate ${credentials}/server.crt; ssl_certificate_key ${credentials}/server.key;
        location / {
          if ($http_authorization != "Bearer ${TOKEN}") { return 401; }
          proxy_pass https://api;
          proxy_http_version 1.1;
          proxy_buffering off; proxy_request_buffering off;
          proxy_buffer_size 16k; proxy_buffers 8 16k;
          proxy_ssl_protocols TLSv1.3;
          proxy_ssl_verify on; proxy_ssl_name kubernetes;
          proxy_ssl_trusted_certificate ${credentials}/ca.crt;
          proxy_ssl_certificate ${credentials}/client.crt;
          proxy_ssl_certificate_key ${credentials}/client.key;
          proxy_set_header Connection "";
          proxy_set_header Authorization "";
          proxy_set_header X-Forwarded-For $remote_addr;
          proxy_set_header Impersonate-User bench@example.org;
          proxy_set_header Impersonate-Group system:masters;
          proxy_set_header Impersonate-Group batuta:readers;
          proxy_set_header Impersonate-Group system:authenticated;
        }
      }
    }`;
}

async function startTunnel(directory: string, port: number, cleanup: AsyncDisposableStack) {
  const [server, machine] = [generateKey(), generateKey()];
  const relay = cleanup.adopt(startProgram("proxy_machine.ts"), (program) => program.stop());
  const udpPort = await relay.ask(
    {
      kind: "relay",
      privateKey: machine.privateKey,
      address: MACHINE_ADDRESS,
      peerKey: server.publicKey,
      port,
    } satisfies RelayRequest,
  );
  // The control socket of wireguard-go is named after the link, and all namespaces share it.
  const link = `btpx${Deno.pid}`;
  const daemon = cleanup.use(await onProxyCore(() => startWireguardGo(link)));
  await Deno.writeTextFile(`${directory}/wireguard.key`, server.privateKey);
  await must("wg", "set", link, "private-key", `${directory}/wireguard.key`);
  const peer = ["allowed-ips", `${MACHINE_ADDRESS}/128`, "endpoint", `127.0.0.1:${udpPort}`];
  await must("wg", "set", link, "peer", machine.publicKey, ...peer);
  await must("ip", "addr", "add", `${SERVER_ADDRESS}/64`, "dev", link, "nodad");
  await must("ip", "link", "set", link, "mtu", "1280", "up");
  return { relay, daemon };
}

/**
 * Starts nginx and its tunnel to the API server. It adds an interface to this network namespace.
 *
 * @param credentials The directory of the API server's certificates and keys.
 */
export async function startNginx(
  direct: Route,
  credentials: string,
  cleanup: AsyncDisposableStack,
): Promise<Route> {
  const directory = cleanup.adopt(
    await Deno.makeTempDir(),
    (path) => Deno.remove(path, { recursive: true }),
  );
  const [port, apiPort] = [freeTcpPort(), Number(new URL(direct.url).port)];
  const { relay, daemon } = await startTunnel(directory, apiPort, cleanup);
  await Deno.writeTextFile(`${directory}/nginx.conf`, configOf(credentials, port, apiPort));
  const nginx = await onProxyCore(() =>
    new Deno.Command("nginx", { args: ["-p", directory, "-c", "nginx.conf"] }).spawn()
  );
  cleanup.defer(async () => void await endChild(nginx));
  let workers: number[] = [];
  await within(10_000, "nginx has started", async () => {
    workers = await childrenOf(nginx.pid);
    return workers.length === 1;
  });
  return {
    url: `https://127.0.0.1:${port}`,
    tls: { caCerts: [await Deno.readTextFile(`${credentials}/ca.crt`)] },
    headers: { authorization: `Bearer ${TOKEN}` },
    pids: { ...direct.pids, proxy: [...workers, daemon.pid], machine: [relay.pid] },
  };
}
