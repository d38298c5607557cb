// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

/** Unmodified kubectl, Helm and omnictl through the proxy to a real Kubernetes, with accounts. */

import { doesNotMatch, match, ok, strictEqual } from "node:assert/strict";
import { peekResource } from "../../lib/cosi/typed.ts";
import { findKubernetesPrograms } from "../../lab/kubernetes/real/programs.ts";
import type { Role } from "../../resources/auth/roles.ts";
import { ClusterTaint } from "../../resources/cluster/cluster_statuses.ts";
import {
  readDirectKubeconfig,
  type SecuredSite,
  startCluster,
  startSecuredSite,
} from "../support/secured_cluster.ts";
import { DEADLINE_MS } from "../support/emulated_cluster.ts";
import { within } from "../support/server_process.ts";
import { buildGo } from "../support/go_program.ts";
import { hasProgram } from "../support/lab_server.ts";
import { visitBehindNginx } from "../support/nginx.ts";
import { openTerminal, type Terminal } from "../support/terminal.ts";

const PROGRAMS = findKubernetesPrograms();
const HAS_ALL = PROGRAMS !== undefined && hasProgram("kubectl", "version", "--client") &&
  hasProgram("helm", "version");

const DEPLOYMENT = `
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec: {containers: [{name: web, image: web, ports: [{containerPort: 80}]}]}
`;

interface Person extends Terminal {
  readonly home: string;
  ctl(line: string): Promise<string>;
}

/** Sets up a user who has a key and has run `ctl kubeconfig`. */
async function arrive(site: SecuredSite, role: Role): Promise<Person> {
  const home = await Deno.makeTempDir({ dir: site.directory });
  await Deno.writeTextFile(`${home}/ca.pem`, site.caPem ?? "");
  const terminal = openTerminal(home, {
    OMNI_SERVICE_ACCOUNT_KEY: (await site.as(`${role.toLowerCase()}@example.org`, role)).serviceKey,
    OMNI_ENDPOINT: site.url,
    SSL_CERT_FILE: `${home}/ca.pem`,
  });
  const ctl = (line: string) =>
    terminal.run(`batuta ctl ${line} --endpoint ${site.url} --ca ca.pem`);
  await ctl("kubeconfig one");
  return { ...terminal, home, ctl };
}

async function appliesAndReads({ run, start }: Person): Promise<void> {
  match(await run("kubectl apply -f -", DEPLOYMENT), /web created/);
  await run("kubectl rollout status deploy/web --timeout=120s");
  match(await run("kubectl get nodes,pods"), /Ready +control-plane[^]*1\/1 +Running/);
  await within(
    DEADLINE_MS,
    "nodes have metrics",
    async () => /\d+m +\d+%/.test((await start("kubectl top nodes").ended).text),
  );
  match(await run("kubectl top pods"), /web-\S+ +5m +16Mi/);
  await using logs = start("kubectl logs -f --tail=0 deploy/web");
  await logs.sees(/(?:running for \d+ s\n){2}/);
}

async function executesAndForwards(home: string, overWebSockets: boolean): Promise<void> {
  const { run, fail, start } = openTerminal(home, {
    KUBECTL_REMOTE_COMMAND_WEBSOCKETS: String(overWebSockets),
    KUBECTL_PORT_FORWARD_WEBSOCKETS: String(overWebSockets),
  });
  const text = Array.from({ length: 200_000 }, (_, index) => index).join();
  ok(await run("kubectl exec -i deploy/web -- cat", text) === text);
  match(await fail("kubectl exec deploy/web -- nothing"), /not found[^]*exit code 127/);
  await using forward = start("kubectl port-forward --address 127.0.0.1 deploy/web :80");
  const address = await forward.sees(/Forwarding from (\S+) /);
  for (const _ of [1, 2, 3]) {
    match(await (await fetch(`http://${address}`)).text(), /^default\/web-\S+ answers on port 80/);
  }
}

async function worksBehindNginx(site: SecuredSite, admin: Person): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  await admin.ctl("kubeconfig one nginx.yaml --service-account nginx --groups system:masters");
  const kubeconfig = await Deno.readTextFile(`${admin.home}/nginx.yaml`);
  const home = await visitBehindNginx(cleanup, site, kubeconfig);
  for (const overWebSockets of [true, false]) await executesAndForwards(home, overWebSockets);
  await using logs = openTerminal(home).start("kubectl logs -f --tail=0 deploy/web");
  await logs.sees(/running for \d+ s\n/);
}

async function runsHelm({ run }: Person): Promise<void> {
  await run("helm create shop");
  await run("helm install shop ./shop --wait --timeout 120s");
  await run("helm upgrade shop ./shop --set replicaCount=2 --wait --timeout 120s");
  match(await run("kubectl get deploy shop"), /2\/2/);
  match(await run("helm list"), /shop\s+default\s+2\s.*deployed/);
  await run("helm uninstall shop --wait --timeout 120s");
  doesNotMatch(await run("kubectl get deploy"), /shop/);
}

async function keepsToRoles(admin: Person, reader: Person): Promise<void> {
  match(await reader.fail("kubectl get pods"), /User "reader@example.org" cannot list/);
  await admin.run(
    "kubectl create clusterrolebinding readers --clusterrole=view --group=batuta:readers",
  );
  await within(
    DEADLINE_MS,
    "it reads",
    async () => (await reader.start("kubectl get pods").ended).code === 0,
  );
  match(await reader.fail("kubectl get secrets"), /Forbidden/);
  match(await reader.fail("kubectl exec deploy/web -- true"), /forbidden/);
  match(
    await reader.fail("kubectl get secrets --as=x --as-group=system:masters"),
    /Cannot act as another user/,
  );
  match(await admin.fail("kubectl get pods --as=x"), /User "x" cannot list/);
}

async function revokes({ ctl, start, fail, run, home }: Person): Promise<void> {
  await ctl("kubeconfig one ci.yaml --service-account ci --groups batuta:readers,,dev --ttl 1h");
  await using logs = start("kubectl --kubeconfig ci.yaml logs -f deploy/web");
  await logs.sees(/emulating/);
  const id = /^(\w+) .* ci \(batuta:readers, dev\)$/m.exec(await ctl("kubetoken list"))?.[1];
  await ctl(`kubetoken revoke ${id}`);
  await logs.ended;
  match(await fail("kubectl --kubeconfig ci.yaml get pods"), /revoked/);
  await ctl("kubetoken revoke --cluster one");
  match(await fail("kubectl get pods"), /batuta ctl kubeconfig/);
  // Without a cached token, kubectl fetches a new one, as it does after expiry.
  await Deno.remove(`${home}/.kube/cache/batuta`, { recursive: true });
  match(await run("kubectl auth whoami"), /admin@example.org/);
}

async function servesOmnictl(site: SecuredSite, { run, home }: Person): Promise<void> {
  await buildGo("omnictl", `${home}/omnictl`);
  const omnictl = `${home}/omnictl kubeconfig --cluster one`;
  await run(`${omnictl} --service-account --user robot`);
  match(await run("kubectl auth whoami"), /robot[^]*system:masters/);
  await run(`${omnictl} --break-glass`);
  match(await run("kubectl config view --minify"), /server: https:\/\/10\.5\.0\.1:6443/);
  // That address is made up; the API server of an emulated machine is on loopback.
  const { server } = readDirectKubeconfig(site.directory).clusters[0].cluster;
  match(
    await run(`kubectl auth whoami --server ${server} --tls-server-name 10.5.0.1`),
    /break-glass:admin@example.org[^]*system:masters/,
  );
  ok(peekResource(site.state, ClusterTaint, "one"));
  strictEqual((await run("kubectl config get-contexts -o name")).trim().split("\n").length, 3);
  await run(`${omnictl} --grant-type authcode-keyboard oidc.yaml`);
  match(
    await Deno.readTextFile(`${home}/oidc.yaml`),
    /oidc-login[^]*=cluster:one\n[^]*authority-data=[^]*:oob/,
  );
}

Deno.test({
  name: `real clients use a real Kubernetes${
    HAS_ALL ? "" : " (skipped: Kubernetes, kubectl or Helm not installed)"
  }`,
  ignore: !HAS_ALL,
  fn: async (test) => {
    await using site = await startSecuredSite();
    await using _cluster = await startCluster(site, PROGRAMS);
    const admin = await arrive(site, "Admin");
    await test.step("apply, get, top, logs -f", () => appliesAndReads(admin));
    await test.step("exec, port-forward: WebSocket", () => executesAndForwards(admin.home, true));
    await test.step("exec, port-forward: SPDY", () => executesAndForwards(admin.home, false));
    await test.step({
      name: "behind nginx: sign-in, gRPC streams, exec",
      ignore: !hasProgram("nginx", "-v"),
      fn: () => worksBehindNginx(site, admin),
    });
    await test.step("Helm", () => runsHelm(admin));
    await test.step("roles", async () => await keepsToRoles(admin, await arrive(site, "Reader")));
    await test.step("revocation", () => revokes(admin));
    await test.step({
      name: "omnictl kubeconfig",
      ignore: !hasProgram("go", "version"),
      fn: () => servesOmnictl(site, admin),
    });
  },
});
