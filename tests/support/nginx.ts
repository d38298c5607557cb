// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs nginx on loopback with the configuration from the manual. @module */

import { match, ok, strictEqual } from "node:assert/strict";
import { enrol } from "../../access/accounts/testing.ts";
import { TestBrowser } from "../../access/sign_in/testing.ts";
import { createResource } from "../../lib/cosi/typed.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import type { SecuredSite } from "./secured_cluster.ts";
import { startSecured } from "./secured_server.ts";
import { ANN, startProgram } from "./sign_in_server.ts";
import { DEADLINE_MS } from "./emulated_cluster.ts";
import { freeTcpPort } from "./ports.ts";
import { TALOS_VERSION, within } from "./server_process.ts";
import { openTerminal } from "./terminal.ts";

const EXAMPLE = new URL("../../docs/examples/reverse-proxy/nginx.conf", import.meta.url);

/** Starts nginx. `replacements` maps texts of the manual's example to those of the test. */
function startNginx(
  cleanup: AsyncDisposableStack,
  home: string,
  replacements: Readonly<Record<string, string>>,
): void {
  let servers = Deno.readTextFileSync(EXAMPLE);
  for (const [text, replacement] of Object.entries(replacements)) {
    ok(servers.includes(text), text);
    servers = servers.replaceAll(text, replacement);
  }
  const paths = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
    .map((name) => `${name}_temp_path ${home}/${name};`).join("\n");
  Deno.writeTextFileSync(
    `${home}/nginx.conf`,
    `daemon off; master_process off; pid ${home}/nginx.pid; events {}
     http { access_log off; ${paths}\n${servers} }`,
  );
  startProgram(cleanup, ["nginx", "-e", "stderr", "-p", home, "-c", `${home}/nginx.conf`], {});
}

/**
 * Puts nginx in front of the site's Kubernetes proxy, and of the API of a second server that has no
 * TLS. Checks the API, and returns a home directory whose kubeconfig leads through nginx.
 */
export async function visitBehindNginx(
  cleanup: AsyncDisposableStack,
  site: SecuredSite,
  kubeconfig: string,
): Promise<string> {
  const home = await Deno.makeTempDir({ dir: site.directory });
  const [apiPort, proxyPort] = [freeTcpPort(), freeTcpPort()];
  const [url, proxyUrl] = [`https://localhost:${apiPort}`, `https://localhost:${proxyPort}`];
  const tls = `${site.directory}/api`;
  const server = cleanup.use(
    await startSecured({
      api: {
        bindAddress: "127.0.0.1:0",
        advertisedUrl: url,
        tls: { enabled: false },
        directory: home,
      },
      kubernetesProxy: { advertisedUrl: proxyUrl, externalTls: true },
    }),
  );
  const [direct = "", directPort] = /https:\/\/localhost:(\d+)/.exec(kubeconfig) ?? [];
  startNginx(cleanup, home, {
    "listen 443": `listen 127.0.0.1:${apiPort}`,
    "listen 6443": `listen 127.0.0.1:${proxyPort}`,
    "127.0.0.1:8080": `127.0.0.1:${server.apiPort}`,
    "127.0.0.1:8095": `127.0.0.1:${directPort}`,
    "/etc/nginx/tls/fullchain.pem": `${tls}/server.pem`,
    "/etc/nginx/tls/privkey.pem": `${tls}/server.key`,
  });
  using ann = new TestBrowser({ url, caPem: site.caPem });
  await within(DEADLINE_MS, "nginx listens", () => ann.fetch("/readyz").then(Boolean, () => false));
  await ann.useLink(server.adminLink?.reveal() ?? "", ANN);
  strictEqual((await ann.view()).person?.role, "Admin");
  strictEqual((await ann.fetch("/metrics")).status, 403);

  const { serviceKey } = await enrol(server.state, "robot", "Admin");
  const { start, run } = openTerminal(home, {
    OMNI_SERVICE_ACCOUNT_KEY: serviceKey,
    BATUTA_ENDPOINT: url,
    BATUTA_CA: `${tls}/ca.pem`,
  });
  const spec = { talosVersion: TALOS_VERSION, kubernetesVersion: "1.34.1" };
  await createResource(server.state, Cluster, "early", { spec });
  await using watch = start("batuta ctl watch clusters");
  await watch.sees(/early/);
  await createResource(server.state, Cluster, "late", { spec });
  await watch.sees(/late/);
  await run("batuta ctl kubeconfig early early.yaml --service-account ci --groups dev");
  const written = await Deno.readTextFile(`${home}/early.yaml`);
  match(written, new RegExp(`server: ${proxyUrl}`));
  ok(!written.includes("certificate-authority"));

  await Deno.mkdir(`${home}/.kube`, { recursive: true });
  await Deno.writeTextFile(`${home}/.kube/config`, kubeconfig.replace(direct, proxyUrl));
  return home;
}
