// SPDX-License-Identifier: AGPL-3.0-or-later

/** The applications' databases and the users of the ingress, in the network around the nodes. @module */

import { runScript, startLogged } from "../../lab/node/namespaces.ts";
import { OUTSIDE_ADDRESS } from "../../lab/node/site.ts";
import { INGRESS_PORTS } from "../support/applications/manifests.ts";
import { CLIENT, perl } from "../support/applications/programs.ts";
import type { RequestLog } from "../support/applications/requests.ts";

/** Each database has its own address, so that a route can cut off one application. */
export const DATABASE_HOSTS = { web: "198.51.100.77", store: "198.51.100.78" } as const;

const DATABASE_PORT = 5432;

/** Greets each client whose address is not in a file. */
const DATABASE = String.raw`
$SIG{PIPE} = "IGNORE";
my ($address, $refused) = @ARGV;
my $server = IO::Socket::IP->new(LocalAddr => $address, Listen => 64, ReuseAddr => 1) or die $@;
while (1) {
  my $client = $server->accept or next;
  open my $file, "<", $refused;
  print $client "ok\n" unless grep { $_ eq $client->peerhost } split " ", readline $file;
}`;

/** An application that needs a database. */
export type DatabaseUser = keyof typeof DATABASE_HOSTS;

/** The running databases. */
export interface Databases {
  readonly addresses: Readonly<Record<DatabaseUser, string>>;
  /** From now on, the application's database refuses exactly the nodes with these addresses. */
  refuse(application: DatabaseUser, addresses: readonly string[]): Promise<void>;
}

/** Starts the databases in the site that has this folder. */
export async function startDatabases(
  cleanup: AsyncDisposableStack,
  directory: string,
): Promise<Databases> {
  const site = [`${directory}/enter`];
  const refuse: Databases["refuse"] = async (application, addresses) => {
    const file = `${directory}/${application}.refused`;
    await Deno.writeTextFile(`${file}.new`, addresses.join(" "), { mode: 0o644 });
    await Deno.rename(`${file}.new`, file);
  };
  const start = async (application: DatabaseUser): Promise<string> => {
    const address = `${DATABASE_HOSTS[application]}:${DATABASE_PORT}`;
    await refuse(application, []);
    await runScript(site, 'ip address replace "$1/32" dev lo', DATABASE_HOSTS[application]);
    const command = perl(DATABASE, address, `${directory}/${application}.refused`);
    cleanup.defer(startLogged(site, `${directory}/site.log`, command).close);
    return address;
  };
  return { addresses: { web: await start("web"), store: await start("store") }, refuse };
}

/** Calls the ingress from outside the nodes' subnet, as a load balancer does. */
export function callIngress(
  cleanup: AsyncDisposableStack,
  directory: string,
  nodes: readonly string[],
  requests: RequestLog,
): void {
  const targets = Object.entries(INGRESS_PORTS).map(([protocol, port]) =>
    [`ingress/${protocol}`, protocol, ...nodes.map((node) => `${node}:${port}`)].join()
  );
  const stop = new AbortController();
  const child = new Deno.Command(`${directory}/enter`, {
    args: perl(CLIENT, ...targets),
    env: { SOURCE: OUTSIDE_ADDRESS },
    stdin: "null",
    stdout: "piped",
    stderr: "null",
    signal: stop.signal,
  }).spawn();
  const reading = requests.read(child.stdout);
  cleanup.defer(async () => {
    stop.abort();
    await Promise.all([reading, child.status]);
  });
}
