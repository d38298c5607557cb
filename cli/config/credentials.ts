// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * `batuta config bundle`, `talosconfig` and `kubeconfig`: generate cluster secrets and client credentials.
 *
 * @module
 */

import { Command, type CommandUnknownOpts, Option } from "@commander-js/extra-typings";
import { parseDuration } from "../../lib/lang/duration.ts";
import { collect, NONE } from "../repeated_option.ts";
import { withPlainErrors } from "./input.ts";
import { readText } from "../input_file.ts";
import { usageError } from "../usage.ts";
import { writeOutput } from "../output_write.ts";

interface BundleFlags {
  readonly contract: string;
  readonly from?: string;
  readonly clock?: string;
  readonly output: "yaml" | "json";
}

/** `batuta config bundle`: generates a secrets bundle, or validates and converts one. */
export function bundleCommand(): CommandUnknownOpts {
  return new Command("bundle")
    .description("generate the secrets bundle of a cluster, or validate and convert one")
    .option("--contract <version>", "Talos version that the cluster is created with", "v1.13")
    .option(
      "--from <file>",
      "read a Talos secrets bundle, as YAML or JSON, instead of generating one",
    )
    .option("--clock <time>", "start of the validity of the CAs (default: now)")
    .addOption(
      new Option("-o, --output <format>", "output format").choices(["yaml", "json"] as const)
        .default("yaml" as const),
    )
    .action(withPlainErrors(async (flags: BundleFlags) => {
      const { bundleToJson, bundleToYaml, generateBundle } = await import(
        "../../talos/config/secrets/bundle.ts"
      );
      const { parseContract } = await import("../../talos/config/contract.ts");
      const nowMs = parseClock(flags.clock);
      const bundle = flags.from === undefined
        ? await generateBundle({ contract: parseContract(flags.contract), nowMs })
        : await readBundle(flags.from);
      writeOutput(flags.output === "json" ? bundleToJson(bundle) + "\n" : bundleToYaml(bundle));
    }));
}

interface CredentialFlags {
  readonly bundle: string;
  readonly clusterName: string;
  readonly lifetime: string;
  readonly clock?: string;
}

interface TalosconfigFlags extends CredentialFlags {
  readonly endpoint: readonly string[];
  readonly node: readonly string[];
  readonly role: readonly string[];
}

function credentialCommand(name: string, description: string) {
  return new Command(name).description(description)
    .requiredOption("--bundle <file>", "secrets bundle, as YAML or JSON")
    .requiredOption("--cluster-name <name>", "name of the cluster")
    .option("--lifetime <duration>", "how long the certificate is valid", "8760h")
    .option("--clock <time>", "start of the validity of the certificate (default: now)");
}

/** `batuta config talosconfig`: client credentials for the machine API. */
export function talosconfigCommand(): CommandUnknownOpts {
  return credentialCommand("talosconfig", "generate a talosconfig from a secrets bundle")
    .option("--endpoint <address>", "address of a control plane; repeatable", collect, NONE)
    .option(
      "--node <address>",
      "default target machine of talosctl in the talosconfig; repeatable",
      collect,
      NONE,
    )
    .option("--role <role>", "Talos role, os:admin if none is given; repeatable", collect, NONE)
    .action(withPlainErrors(async (flags: TalosconfigFlags) => {
      const { issueTalosClientCertificate } = await import(
        "../../talos/config/secrets/certificates.ts"
      );
      const { writeTalosconfig } = await import("../../talos/config/secrets/talosconfig.ts");
      const { certs } = await readBundle(flags.bundle);
      const client = await issueTalosClientCertificate(certs.os, {
        roles: flags.role.length === 0 ? ["os:admin"] : flags.role,
        nowMs: parseClock(flags.clock),
        lifetimeMs: parseLifetime(flags.lifetime),
      });
      writeOutput(writeTalosconfig({
        context: flags.clusterName,
        contexts: new Map([[flags.clusterName, {
          endpoints: flags.endpoint.map((address) => address.trim()),
          nodes: flags.node.map((address) => address.trim()),
          ca: certs.os.crt,
          client,
        }]]),
      }));
    }));
}

/** `batuta config kubeconfig`: administrator's credentials for Kubernetes. */
export function kubeconfigCommand(): CommandUnknownOpts {
  return credentialCommand("kubeconfig", "generate an admin kubeconfig from a secrets bundle")
    .requiredOption("--endpoint <url>", "URL of the Kubernetes API")
    .option("--common-name <name>", "common name (Kubernetes user) in the certificate", "admin")
    .action(withPlainErrors(async (
      flags: CredentialFlags & {
        readonly endpoint: string;
        readonly commonName: string;
      },
    ) => {
      const { issueKubernetesAdminCertificate } = await import(
        "../../talos/config/secrets/certificates.ts"
      );
      const { writeKubeconfig } = await import("../../talos/config/secrets/kubeconfig.ts");
      const { certs } = await readBundle(flags.bundle);
      const client = await issueKubernetesAdminCertificate(certs.k8s, {
        commonName: flags.commonName,
        nowMs: parseClock(flags.clock),
        lifetimeMs: parseLifetime(flags.lifetime),
      });
      writeOutput(writeKubeconfig({
        clusterName: flags.clusterName,
        server: flags.endpoint.trim(),
        ca: certs.k8s.crt,
        user: { kind: "certificate", client },
      }));
    }));
}

async function readBundle(path: string) {
  const { bundleFromJson, bundleFromYaml } = await import("../../talos/config/secrets/bundle.ts");
  const text = readText(path);
  return text.trimStart().startsWith("{") ? bundleFromJson(text) : bundleFromYaml(text);
}

function parseClock(text: string | undefined): number {
  if (text === undefined) return Date.now();
  const timeMs = Date.parse(text);
  if (Number.isNaN(timeMs)) {
    throw usageError(
      `--clock must be a time such as 2026-01-02T03:04:05Z: got "${text}"`,
    );
  }
  return timeMs;
}

function parseLifetime(text: string): number {
  const seconds = parseDuration(text);
  if (seconds !== undefined && seconds > 0) return seconds * 1000;
  throw usageError(
    `--lifetime must be a positive duration such as 8760h: got "${text}"`,
  );
}
