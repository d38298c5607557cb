// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The network around real nodes: a switch, a gateway with a resolver, and one server beyond it that
 * stands for the Internet. Nothing has a route to the host, which is reached only by Unix sockets.
 * Root inside is an unused user outside, so it cannot change the host's sysctls or cgroups.
 *
 * @module
 */

import { issueApiServerCertificate } from "../../talos/config/secrets/certificates.ts";
import { createCa } from "../../talos/config/secrets/pki.ts";
import { answerPull, buildImages, type Images } from "./images.ts";
import {
  createNamespaces,
  type Namespaces,
  runScript,
  startLogged,
  writeEnterScript,
} from "./namespaces.ts";
import { checkHost, findAll, findKubelets } from "./programs.ts";

/** The default route and the default resolver of every node. */
export const GATEWAY = "10.5.0.254";

/** The address of outside names. It serves DNS, HTTP and HTTPS, and is every registry. */
export const OUTSIDE_ADDRESS = "198.51.100.1";

/** Every name in this domain has one other address, at which nothing answers. */
export const WILDCARD_DOMAIN = "wildcard.example";

/** The first of the 65,536 host user IDs of the nodes, above the usual subordinate ranges. */
const FIRST_USER_ID = "1500000000";

const REGISTRIES = ["ghcr.io", "registry.k8s.io", "registry-1.docker.io"];

const COREFILE = `. {
  template IN A {
    answer "{{ .Name }} 30 IN A ${OUTSIDE_ADDRESS}"
  }
  template ANY ANY
}
${WILDCARD_DOMAIN} {
  template IN A {
    answer "{{ .Name }} 30 IN A 198.51.100.2"
  }
  template ANY ANY
}
invalid local internal svc arpa {
  template ANY ANY {
    rcode NXDOMAIN
  }
}
`;

const NETWORK = `
ip link set lo up
ip address add ${OUTSIDE_ADDRESS}/32 dev lo
ip link add switch address 02:00:00:00:00:fe type bridge
ip address add ${GATEWAY}/24 dev switch
ip link set switch up
echo 0 >/proc/sys/net/bridge/bridge-nf-call-iptables ||
  { echo 'Cannot run real nodes: load the kernel module br_netfilter' >&2; exit 1; }
`;

/** With patterns, because `find` fails if an interface of the host is deleted meanwhile. */
const LIST_SYSCTLS = `
cd /proc/sys
for path in net/* net/*/* net/*/*/* net/*/*/*/*; do [ ! -f "$path" ] || echo "$path"; done >"$1/sysctls"
`;

/** A running site. It is plain data, so that it can be sent to the fleet's thread. */
export interface Site {
  readonly namespaces: Namespaces;
  /** A process in its namespaces, by its ID on the host. */
  readonly pid: string;
  /** Has the same path on the host and on every node. Its script `enter` runs a command in the site. */
  readonly directory: string;
  /** The versions of the kubelets, oldest first. */
  readonly versions: readonly string[];
  readonly images: Images;
}

/** Starts a site, which `cleanup` stops and removes. */
export async function startSite(cleanup: AsyncDisposableStack): Promise<Site> {
  await checkHost();
  // Not in TMPDIR: the nodes' user must reach it, and the path of a Unix socket must be short.
  const directory = await Deno.makeTempDir({ dir: "/tmp", prefix: "batuta-nodes-" });
  cleanup.defer(() => Deno.remove(directory, { recursive: true }));
  const [images, kubelets] = await Promise.all([
    buildImages(`${directory}/images`),
    findKubelets(),
  ]);
  for (const [version, path] of kubelets) {
    await Deno.copyFile(path, `${directory}/kubelet-${version}`);
  }
  await Deno.copyFile(findAll("coredns")[0] ?? "", `${directory}/coredns`);
  await writeFiles(directory);
  await runScript([], LIST_SYSCTLS, directory);
  const stop = new AbortController();
  const registry = Deno.serve(
    { path: `${directory}/registry.sock`, signal: stop.signal, onListen: () => {} },
    (request) => answerPull(`${directory}/images`, images, request),
  );
  cleanup.defer(() => (stop.abort(), registry.finished));
  const { pid, namespaces } = cleanup.use(
    await createNamespaces([], ["--user", "--net", "--mount"]),
  );
  const mapUsers = 'for map in uid_map gid_map; do echo "0 $2 65536" >/proc/$1/$map; done';
  await runScript([], `${mapUsers}; chown -R $2:$2 "$3"`, pid, FIRST_USER_ID, directory);
  await runScript(namespaces, NETWORK);
  await writeEnterScript(namespaces, directory);
  const relay = (listener: string): string[] => [
    "socat",
    "-b131072",
    `${listener},bind=${OUTSIDE_ADDRESS},fork,backlog=64`,
    `UNIX:${directory}/registry.sock`,
  ];
  const servers = [
    [`${directory}/coredns`, "-conf", `${directory}/Corefile`],
    relay("TCP-LISTEN:80"),
    relay(`OPENSSL-LISTEN:443,verify=0,cert=${directory}/registry.pem`),
  ];
  for (const command of servers) {
    cleanup.defer(startLogged(namespaces, `${directory}/site.log`, command).close);
  }
  return { namespaces, pid, directory, versions: [...kubelets.keys()], images };
}

async function writeFiles(directory: string): Promise<void> {
  const nowMs = Date.now();
  const authority = await createCa({ kind: "ecdsa-p256", organization: "lab", nowMs });
  const { crt, key } = await issueApiServerCertificate(authority, { nowMs, dnsNames: REGISTRIES });
  const files = { "ca.crt": authority.crt, "registry.pem": crt + key, Corefile: COREFILE };
  for (const [name, text] of Object.entries(files)) {
    await Deno.writeTextFile(`${directory}/${name}`, text);
  }
}
