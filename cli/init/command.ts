// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta init`: sets up a new server. @module */

import { Command, type CommandUnknownOpts } from "@commander-js/extra-typings";
import { CodedError, formatError } from "../../lib/base/errors.ts";
import { sh } from "../../lib/base/shell.ts";
import { HOST } from "../platform.ts";
import { usageError } from "../usage.ts";
import { askOnTerminal, isOnTerminal } from "./ask.ts";
import { PORTS, PROXY_PORTS } from "./config_text.ts";
import { findKeyToKeep, requireNewServer, writeServerFiles } from "./files.ts";
import { rememberServer } from "./known_servers.ts";
import { type Layout, layoutOf } from "./layout.ts";
import { DISTRIBUTIONS } from "../../lib/lang/distribution.ts";
import { chooseSettings, type Flags, type Settings } from "./settings.ts";

interface InitOptions extends Flags {
  readonly dir?: string;
  readonly force?: true;
  readonly yes?: true;
}

/** The command `init`. */
export function initCommand(): CommandUnknownOpts {
  return new Command("init")
    .description("write the configuration and keys of a new server")
    .option("--domain <name>", "DNS name at which users and machines reach the server")
    .option(
      "--dir <directory>",
      "keep everything in this directory, instead of /etc/batuta and /var/lib/batuta",
    )
    .option(
      "--distribution <name>",
      `talos (the default; images from ${DISTRIBUTIONS.talos.factory}) or alt (${DISTRIBUTIONS.alt.factory})`,
    )
    .option("--image-factory <url>", "use this image factory instead of the distribution's")
    .option(
      "--acme",
      "get the TLS certificate from Let's Encrypt, and accept its terms; needs port 80",
    )
    .option("--no-acme", "use the server's built-in CA (the default)")
    .option("--acme-email <address>", "contact address of the ACME account; implies --acme")
    .option("--acme-directory <url>", "use this ACME CA instead of Let's Encrypt; implies --acme")
    .option(
      "--reverse-proxy",
      `serve users through a proxy on this host, which terminates TLS on ports ${PROXY_PORTS.api} and ${PROXY_PORTS.kubernetes}`,
    )
    .option(
      "--recovery-key <public-key>",
      "encrypt backups for this age key, instead of creating a recovery key on this host",
    )
    .option("--force", "replace an existing configuration; keys are never replaced")
    .option("-y, --yes", "accept the defaults instead of asking")
    .action((options) => init(options));
}

async function init(options: InitOptions): Promise<void> {
  const layout = layoutOf(options.dir);
  const mayAsk = !options.yes && isOnTerminal();
  try {
    requireNewServer(layout, options.force ?? false);
    const settings = chooseSettings(options, mayAsk ? askOnTerminal : undefined);
    const written = await writeServerFiles(settings, layout);
    if (!layout.isSystem) remember(layout);
    const steps = describeNextSteps(settings, layout, await findKeyToKeep(layout));
    console.log([...written, "", ...steps].join("\n"));
  } catch (cause) {
    if (cause instanceof CodedError && cause.code === "invalidArgument") {
      throw usageError(formatError(cause));
    }
    if (!(cause instanceof Deno.errors.PermissionDenied)) throw cause;
    const message =
      `Cannot set up "${layout.directory}"; use sudo, or choose a directory with --dir`;
    throw new CodedError("permissionDenied", message, { cause });
  }
}

/** The server works without the list, so a read-only home does not fail the set-up. */
function remember({ config }: Layout): void {
  try {
    rememberServer(HOST, config);
  } catch (error) {
    console.error(`warning: "batuta serve" will need --config: ${formatError(error)}`);
  }
}

function describeNextSteps(
  { distribution, factory, acme, reverseProxy }: Settings,
  layout: Layout,
  key: string | undefined,
): string[] {
  const port = (number: number, protocol: string, clients: string): string =>
    `  ${`${number}/${protocol}`.padEnd(10)} ${clients}`;
  const forUsers = reverseProxy ? PROXY_PORTS : PORTS;
  const forwarding = [
    "Configure the reverse proxy to block /metrics, and to forward:",
    port(PROXY_PORTS.api, "TCP", `to 127.0.0.1:${PROXY_PORTS.upstream}, as HTTP/2 without TLS`),
    port(PROXY_PORTS.kubernetes, "TCP", `to 127.0.0.1:${PORTS.kubernetes}, as HTTP/1.1 with TLS`),
    "",
  ];
  return [
    `Machines run ${DISTRIBUTIONS[distribution].name}, with images from ${factory}.`,
    "That factory learns the join token of each image.",
    "",
    "Keep ONE key outside this host, for example in a password manager:",
    key === undefined
      ? "  the recovery key that you have already moved away."
      : `  ${key}: ${key === layout.stateKey ? "copy" : "move"} it there now.`,
    '  With it, "batuta state restore" rebuilds this server from a backup, on any host.',
    "  Without it, the backups are useless once this host is lost.",
    "",
    `The server backs up itself and the etcd of each cluster to ${layout.backups}.`,
    'That folder is lost with this host: choose S3 with "batuta ctl backup bucket" after you log in.',
    "",
    ...reverseProxy ? forwarding : [],
    "Open these ports:",
    port(forUsers.api, "TCP", "users: API and web interface"),
    port(forUsers.kubernetes, "TCP", "users: kubectl"),
    port(PORTS.join, "TCP", "machines: join requests"),
    port(PORTS.wireguard, "UDP", "machines: WireGuard"),
    ...acme ? [port(PORTS.acme, "TCP", "the ACME CA: validation of the DNS name")] : [],
    "",
    "Start the server. It prints a link that creates the first Admin:",
    ...layout.isSystem
      ? [
        "  sudo systemctl enable batuta",
        "  sudo systemctl restart batuta",
        "  sudo journalctl -u batuta -o cat -f",
      ]
      : [`  ${sh`batuta serve --config ${layout.config}`}`],
  ];
}
