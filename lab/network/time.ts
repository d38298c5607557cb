// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Time synchronization. A machine queries its time servers, but always keeps the host's clock.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { asText, valueAt } from "../../adapters/kubernetes/objects.ts";
import { parseDuration } from "../../lib/lang/duration.ts";
import { classifyReply, encodeRequest } from "../../link/sntp/packet.ts";
import { TimeServerStatusSpecSchema } from "../../proto/gen/talos/resource/network_pb.ts";
import { StatusSpecSchema } from "../../proto/gen/talos/resource/time_pb.ts";
import type { Boot } from "../boot/boot.ts";
import { publishStatus, setService } from "../boot/status.ts";
import { scaled, waitUpTo } from "../boot/timing.ts";
import { countCall } from "../machine_core.ts";
import { deadHostError, reachabilityOf } from "./reach.ts";

const DEFAULT_SERVER = "time.cloudflare.com";
const QUERY_TIMEOUT_MS = 5_000;
const RETRY_MS = 1_000;

interface TimeSettings {
  readonly servers: string[];
  readonly isDisabled: boolean;
  /** The time after which the boot continues without synchronization. */
  readonly bootTimeoutMs: number;
}

/** Synchronizes the time, and again after each change of the settings, until power-off. */
export async function synchronizeTime(boot: Boot): Promise<void> {
  const { core, signal } = boot;
  // Only changes are logged: at the speed of the lab, retries would fill the log.
  const errors = new Map<string, string>();
  for (let done = "";;) {
    const { config } = boot;
    const settings = timeSettingsOf(boot);
    const key = JSON.stringify(settings);
    const isAssumed = settings.isDisabled ||
      settings.servers.some((server) => reachabilityOf(boot, server) === "assumed");
    const hasAnswer = key === done || isAssumed || await queryAny(boot, settings.servers, errors);
    const isOverdue = core.clock.nowMs() - boot.startedMs >= scaled(boot, settings.bootTimeoutMs);
    // Talos stays synchronized until the next boot, whatever happens to its servers.
    publishTime(boot, settings, boot.isTimeSynced || hasAnswer || isOverdue);
    const hasChanged = (): boolean => boot.config !== config;
    if (hasAnswer) {
      done = key;
      await core.changed.until(hasChanged, signal);
    } else await waitUpTo(boot, Math.max(scaled(boot, RETRY_MS), 100), hasChanged);
  }
}

/** Runs a service that depends on the time: etcd, the kubelet or trustd. */
export async function afterTimeSync(
  boot: Boot,
  service: string,
  run: () => Promise<void> | void,
): Promise<void> {
  if (!boot.isTimeSynced) {
    setService(boot, service, "Waiting", "Waiting for time sync");
    await boot.core.changed.until(() => boot.isTimeSynced, boot.signal);
  }
  await run();
}

/** The configuration overrides the kernel arguments, which override the default. */
function timeSettingsOf({ config, kernelArgs }: Boot): TimeSettings {
  const documents = config?.documents ?? [];
  const modern = documents.find(({ kind }) => kind === "TimeSyncConfig")?.value;
  const legacy = documents.map(({ value }) => valueAt(value, "machine", "time")).find(Boolean);
  const listed = valueAt(modern, "ntp", "servers") ?? valueAt(modern, "ptp", "devices") ??
    valueAt(legacy, "servers");
  const configured = Array.isArray(listed) ? listed.map(asText) : [];
  const servers = [configured, timeServersOfKernelArgs(kernelArgs)].find(({ length }) => length);
  const seconds = parseDuration(asText(valueAt(modern ?? legacy, "bootTimeout")));
  return {
    servers: servers ?? [DEFAULT_SERVER],
    isDisabled: valueAt(modern, "enabled") === false || valueAt(legacy, "disabled") === true,
    bootTimeoutMs: seconds ? seconds * 1000 : Infinity,
  };
}

/** The tenth field of each `ip=` argument. IPv6 addresses are in brackets. */
function timeServersOfKernelArgs(kernelArgs: string): string[] {
  return kernelArgs.split(/\s+/).filter((word) => word.startsWith("ip=")).flatMap((word) =>
    word.slice("ip=".length).split(/:(?![^[]*\])/)[9]?.replace(/^\[|\]$/g, "") || []
  );
}

async function queryAny(
  boot: Boot,
  servers: readonly string[],
  errors: Map<string, string>,
): Promise<boolean> {
  for (const server of servers) {
    const error = await queryError(boot, server);
    if (error === undefined) return true;
    if (errors.get(server) === error) continue;
    errors.set(server, error);
    boot.kernelLog.write("error", `[talos] time query error with server "${server}": ${error}`);
  }
  return false;
}

/** Why a time server gives no usable answer; `undefined` if it does, or is assumed to. */
export async function queryError(boot: Boot, server: string): Promise<string | undefined> {
  const reach = reachabilityOf(boot, server);
  if (reach === "unreachable") return deadHostError(boot, server) ?? "network is unreachable";
  return reach === "real" ? await query(boot, server) : undefined;
}

/** Sends one request, and returns the error if there is no usable reply. */
async function query(boot: Boot, hostname: string): Promise<string | undefined> {
  const { core } = boot;
  const socket = core.bindUdp(core.bindAddress ?? (hostname.includes(":") ? "::" : "0.0.0.0"), 0);
  const request = encodeRequest();
  const replies = new Set<ReturnType<typeof classifyReply>>();
  const receiving = socket.run((datagram) => {
    replies.add(classifyReply(datagram, request));
    core.changed.fire();
  });
  const isAnswered = (): boolean => replies.has("synchronized") || replies.has("unsynchronized");
  try {
    socket.send(request, { hostname, port: core.ntpPort });
    const timeoutMs = Math.max(scaled(boot, QUERY_TIMEOUT_MS), 1_000);
    if (!await waitUpTo(boot, timeoutMs, isAnswered)) return "i/o timeout";
    return replies.has("synchronized") ? undefined : "invalid stratum in response";
  } finally {
    socket.close();
    await receiving;
    countCall(core, "ntp");
  }
}

function publishTime(boot: Boot, { servers, isDisabled }: TimeSettings, synced: boolean): void {
  boot.resources.put(
    "TimeServerStatuses.net.talos.dev",
    "timeservers",
    TimeServerStatusSpecSchema,
    create(TimeServerStatusSpecSchema, { ntpServers: servers }),
  );
  boot.resources.put(
    "TimeStatuses.v1alpha1.talos.dev",
    "node",
    StatusSpecSchema,
    create(StatusSpecSchema, { synced, syncDisabled: isDisabled }),
  );
  if (boot.isTimeSynced === synced) return;
  boot.isTimeSynced = synced;
  // Before the services start, the boot sequence publishes the status.
  if (boot.services.has("cri")) publishStatus(boot);
  else boot.core.changed.fire();
}
