// SPDX-License-Identifier: AGPL-3.0-or-later

/** A parsed machine configuration. @module */

import {
  type ConfigDocument,
  type ConfigFacts,
  configFacts,
  parseDocuments,
  trustedKubernetesCas,
} from "../talos/config/documents.ts";
import { MAIN_KIND } from "../talos/config/schema/schema.ts";
import { readHostPort } from "../lib/lang/host_port.ts";
import { parseJoinUrl, parseLogUrl, type ServerAddresses } from "./boot/kernel_args.ts";

/** A configuration and the fields parsed from it. */
export interface MachineConfig {
  readonly text: string;
  readonly documents: readonly ConfigDocument[];
  readonly facts: ConfigFacts;
  /** PEM, with the issuing CA first. */
  readonly trustedKubernetesCas: string;
  /**
   * Whether this is a complete configuration. A partial one leaves the machine in maintenance mode.
   */
  readonly isComplete: boolean;
  /** The server addresses in the configuration, which override the kernel arguments. */
  readonly server: ServerAddresses;
}

/**
 * Parses a configuration that has passed validation.
 *
 * @throws CodedError `invalidArgument` if it contains a malformed address.
 */
export function readMachineConfig(text: string): MachineConfig {
  const documents = parseDocuments(text);
  const facts = configFacts(documents);
  const main = documents.find(({ kind }) => kind === MAIN_KIND)?.value ?? {};
  return {
    text,
    documents,
    facts,
    trustedKubernetesCas: trustedKubernetesCas(documents),
    isComplete: isTree(main.machine) && isTree(main.cluster),
    server: readServer(facts),
  };
}

function readServer(facts: ConfigFacts): ServerAddresses {
  const { sideroLinkApiUrl, eventSinkEndpoint, kmsgLogUrl } = facts;
  return {
    ...(sideroLinkApiUrl === undefined ? {} : { join: parseJoinUrl(sideroLinkApiUrl) }),
    ...(eventSinkEndpoint === undefined
      ? {}
      : { eventSink: readHostPort(eventSinkEndpoint, '"EventSinkConfig.endpoint"') }),
    // The server receives logs only over TCP, so any other destination is a collector of the user.
    ...(kmsgLogUrl === undefined || kmsgLogUrl.startsWith("udp://")
      ? {}
      : { kernelLog: parseLogUrl(kmsgLogUrl) }),
  };
}

/** A mapping of unknown shape. */
export type Tree = Readonly<Record<string, unknown>>;

/** Whether a value is a mapping. */
export function isTree(value: unknown): value is Tree {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}
