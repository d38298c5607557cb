// SPDX-License-Identifier: AGPL-3.0-or-later

/** The choices of `batuta init`: taken from flags, asked on a terminal, or defaults. @module */

import { isIP } from "node:net";
import { CodedError } from "../../lib/base/errors.ts";
import { isDnsLabel } from "../../lib/lang/dns_label.ts";
import { type DistributionId, DISTRIBUTIONS } from "../../lib/lang/distribution.ts";

/** The flags that hold choices. */
export interface Flags {
  readonly domain?: string;
  readonly distribution?: string;
  readonly imageFactory?: string;
  readonly acme?: boolean;
  readonly acmeEmail?: string;
  readonly acmeDirectory?: string;
  readonly reverseProxy?: true;
  readonly recoveryKey?: string;
}

/** The validated choices. */
export interface Settings {
  /** A DNS name in lower case, or an IP address without brackets. */
  readonly domain: string;
  readonly distribution: DistributionId;
  readonly factory: string;
  /** Absent if the built-in CA issues the certificate. */
  readonly acme: { readonly email: string; readonly directory: string | undefined } | undefined;
  /** Set if a proxy on this host terminates TLS for users. */
  readonly reverseProxy?: true;
  /** The public half of a recovery key that was created elsewhere. */
  readonly recoveryKey?: string;
}

/** Shows a question and returns the answer. */
export type Ask = (question: string) => string;

function invalid(message: string): CodedError {
  return new CodedError("invalidArgument", message);
}

function parseDomain(text: string): string {
  const name = text.trim().toLowerCase().replace(/\.$/, "").replace(/^\[(.*)\]$/, "$1");
  if (isIP(name) !== 0) return name;
  // The URL parser converts international names to ASCII.
  const ascii = /^[\p{L}\p{N}.-]+$/u.test(name) ? URL.parse(`https://${name}`)?.hostname : "";
  if (ascii && isIP(ascii) === 0 && ascii.split(".").every(isDnsLabel)) return ascii;
  throw invalid(
    "--domain must be the server's DNS name without a scheme or port, such as batuta.example.org" +
      (text === "" ? "" : `: got ${JSON.stringify(text)}`),
  );
}

function parseDistribution(text: string): DistributionId {
  const name = text.trim().toLowerCase() || "talos";
  if (name === "talos" || name === "alt") return name;
  throw invalid(`--distribution must be talos or alt: got ${JSON.stringify(text)}`);
}

function parseRecoveryKey(text: string): string {
  const key = text.trim().toLowerCase();
  if (/^age1[a-z0-9]{58,}$/.test(key)) return key;
  // The value is not shown, because it may be the private key.
  throw invalid(
    '--recovery-key must be a public key, which begins with "age1": "batuta backup keygen" prints it in its first line',
  );
}

function parseAgreement(text: string): boolean {
  if (/^(?:y|yes|n|no|)$/i.test(text.trim())) return /^y/i.test(text.trim());
  throw invalid(`Answer "y" or "n": got ${JSON.stringify(text)}`);
}

function distributionQuestion(ownFactory: string | undefined): string {
  return [
    "Which distribution will the machines run?",
    ...Object.entries(DISTRIBUTIONS).map(([id, { name, factory }]) =>
      `  ${id.padEnd(5)}  ${name}, with images from ${ownFactory ?? factory}`
    ),
    "Distribution [talos]:",
  ].join("\n");
}

const ACME_QUESTION =
  "Let's Encrypt can issue the TLS certificate if it reaches this host on port 80 and you accept\n" +
  "its terms (https://letsencrypt.org/repository/). Otherwise the server creates its own CA.\n" +
  "Use Let's Encrypt? [y/N]";

/**
 * Completes the flags with answers, or with the defaults if there is nobody to ask. An invalid
 * answer is asked for again.
 *
 * @throws CodedError `invalidArgument` for an invalid flag.
 */
export function chooseSettings(flags: Flags, ask: Ask | undefined): Settings {
  const choose = <T>(flag: string | undefined, question: string, parse: (text: string) => T): T => {
    if (flag !== undefined || ask === undefined) return parse(flag ?? "");
    for (let problem = "";;) {
      const answer = ask(`${problem}${question}`);
      try {
        return parse(answer);
      } catch (error) {
        if (!(error instanceof CodedError)) throw error;
        problem = `${error.message}\n`;
      }
    }
  };
  const domain = choose(flags.domain, "DNS name of this server:", parseDomain);
  const ownFactory = flags.imageFactory?.trim();
  const distribution = choose(
    flags.distribution,
    distributionQuestion(ownFactory),
    parseDistribution,
  );
  const factory = ownFactory ?? DISTRIBUTIONS[distribution].factory;
  const hasAcmeFlags = (flags.acmeEmail ?? flags.acmeDirectory) !== undefined;
  const common = {
    domain,
    distribution,
    factory,
    ...flags.recoveryKey !== undefined && { recoveryKey: parseRecoveryKey(flags.recoveryKey) },
  };
  if (flags.reverseProxy) {
    if (flags.acme ?? hasAcmeFlags) {
      throw invalid(
        "--reverse-proxy excludes the ACME options, because the proxy has the certificate",
      );
    }
    return { ...common, acme: undefined, reverseProxy: true };
  }
  const isPublicName = isIP(domain) === 0 && domain.includes(".");
  const usesAcme = flags.acme ??
    (hasAcmeFlags || isPublicName && choose(undefined, ACME_QUESTION, parseAgreement));
  if (!usesAcme) return { ...common, acme: undefined };
  const email = choose(flags.acmeEmail, "Email address for the CA (optional):", (text) => text);
  const acme = { email: email.trim(), directory: flags.acmeDirectory };
  return { ...common, acme };
}
