// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Makes a machine use its resolvers, time servers and registries, past all caches. The calls change
 * nothing. Each returns why it failed, or an empty text, and throws if the machine is unreachable.
 *
 * @module
 */

import { codeOf, formatError } from "../lib/base/errors.ts";
import { ContainerdNamespace } from "../proto/gen/talos/common_pb.ts";
import { TimeServerStatusSpecSchema } from "../proto/gen/talos/resource/network_pb.ts";
import { StatusSpecSchema } from "../proto/gen/talos/resource/time_pb.ts";
import { TimeService } from "../proto/gen/talos/time_pb.ts";
import { createClient } from "../lib/rpc/client.ts";
import { findOnMachine, specOf } from "./components.ts";
import { listCriImages, pullCriImage } from "./images.ts";
import type { TalosSession, TalosSessions } from "./session.ts";
import type { TalosTarget } from "./target.ts";

interface Signalled {
  readonly signal: AbortSignal;
}

/** The calls of the probes. */
export interface ProbeCalls {
  /** Resolves a host name. Without one, asks for a new name, which no cache can answer. */
  probeDns(target: TalosTarget, host: string, options: Signalled): Promise<string>;
  /** Queries the machine's time servers. One answer is enough. */
  probeTime(target: TalosTarget, options: Signalled): Promise<string>;
  /** Asks the registry of a repository, or its mirrors, for a missing tag: any 404 passes. */
  probeRegistry(target: TalosTarget, repository: string, options: Signalled): Promise<string>;
  /** The names of the images that Kubernetes has pulled, with digests, the smallest first. */
  listPodImages(target: TalosTarget, options: Signalled): Promise<string[]>;
}

/** Enough for a first resolver that is silent, and for a time query after the lookup. */
const PROBE_MS = 15_000;
const MAX_TIME_SERVERS = 4;
const MAX_IMAGES = 2_000;

/** Talos has no error codes for these, only the texts of Go's resolver. */
const [LOOKUP_FAILED, NO_SUCH_HOST] = [/\blookup \S+.*/, /no such host/];

/** Creates the calls over a table of sessions. */
export function probeCalls(sessions: Pick<TalosSessions, "open">): ProbeCalls {
  return {
    // Talos has no call for a lookup, but it resolves the name of a time server for each query.
    probeDns: async (target, host, { signal }) => {
      const name = host || `${crypto.randomUUID()}.invalid.`;
      const error = await queryTime(sessions.open(target), name, signal);
      if (error === undefined) return "";
      if (codeOf(error) !== "unknown") return formatError(error);
      const [failure = ""] = LOOKUP_FAILED.exec(formatError(error)) ?? [];
      return host === "" && NO_SUCH_HOST.test(failure) ? "" : failure.replace(` ${name}`, "");
    },
    probeTime: async (target, { signal }) => {
      const session = sessions.open(target);
      const find = (...ref: [string, string, string]) =>
        findOnMachine(session.state, ref, { signal, timeoutMs: PROBE_MS });
      const status = await find("runtime", "TimeStatuses.v1alpha1.talos.dev", "node");
      if (specOf(StatusSpecSchema, status).syncDisabled) return "";
      const { ntpServers } = specOf(
        TimeServerStatusSpecSchema,
        await find("network", "TimeServerStatuses.net.talos.dev", "timeservers"),
      );
      // A PTP device is a clock of the machine, and answers no NTP query.
      if (ntpServers.some((server) => server.startsWith("/dev/"))) return "";
      const errors = await Promise.all(
        ntpServers.slice(0, MAX_TIME_SERVERS).map((server) => queryTime(session, server, signal)),
      );
      return errors.includes(undefined) ? "" : formatError(errors[0] ?? "no server is configured");
    },
    probeRegistry: async (target, repository, { signal }) => {
      const pull = pullCriImage(
        sessions.open(target),
        ContainerdNamespace.NS_SYSTEM,
        `${repository}:batuta-probe`,
        { signal, timeoutMs: PROBE_MS },
      );
      const error = await failureOf(pull, signal);
      return error === undefined || codeOf(error) === "notFound" ? "" : formatError(error);
    },
    listPodImages: async (target, { signal }) => {
      const images: { name: string; size: bigint }[] = [];
      const list = listCriImages(
        sessions.open(target),
        ContainerdNamespace.NS_CRI,
        { signal, timeoutMs: PROBE_MS },
      );
      for await (const { name, digest, size } of list) {
        if (!name.includes("/")) continue;
        if (
          images.push({ name: name.includes("@") ? name : `${name}@${digest}`, size }) >= MAX_IMAGES
        ) break;
      }
      return images.sort((a, b) => Number(a.size - b.size)).map(({ name }) => name);
    },
  };
}

function queryTime({ channel }: TalosSession, server: string, signal: AbortSignal) {
  const call = createClient(TimeService, channel)
    .timeCheck({ server }, { signal, timeoutMs: PROBE_MS });
  return failureOf(call, signal);
}

async function failureOf(call: Promise<unknown>, signal: AbortSignal): Promise<unknown> {
  try {
    await call;
  } catch (error) {
    if (signal.aborted || codeOf(error) === "unavailable") throw error;
    return error;
  }
}
