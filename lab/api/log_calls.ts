// SPDX-License-Identifier: AGPL-3.0-or-later

/** The calls of the Talos API that stream the kernel log, service logs and events. @module */

import { CodedError } from "../../lib/base/errors.ts";
import type { EventRequest } from "../../proto/gen/siderolink/events_pb.ts";
import { ContainerDriver } from "../../proto/gen/talos/common_pb.ts";
import type {
  EventsRequest,
  LogsRequest,
  MachineService,
} from "../../proto/gen/talos/machine_pb.ts";
import type { Handlers } from "../../lib/rpc/grpc/service.ts";
import type { Boot } from "../boot/boot.ts";
import { startErrorOf, versionOf } from "../kubernetes/components.ts";
import { sandboxError } from "../kubernetes/containerd.ts";
import { containerIdOf, isPending } from "../kubernetes/node_object.ts";
import type { PodName } from "../kubernetes/runtime.ts";
import { secondsOfXid } from "../logs/events.ts";
import { formatKernelLine } from "../logs/kernel_log.ts";
import { asContainerLog, exitOutput, sandboxOutput, startOutput } from "../logs/process_output.ts";
import { serviceHistory } from "./service_calls.ts";
import type { Signal } from "../signal.ts";

/**
 * Talos splits logs at arbitrary positions. A small size exposes clients that assume whole lines.
 */
const CHUNK_BYTES = 32;

const encoder = new TextEncoder();

/** An append-only list whose oldest entries may be dropped. */
interface Journal<T> {
  list(): readonly T[];
  readonly changed: Signal;
}

/** Handlers for logs and events. */
export function logHandlers(boot: Boot): Partial<Handlers<typeof MachineService>> {
  const kernel = { list: boot.kernelLog.lines, changed: boot.kernelLog.changed };
  return {
    dmesg: async function* ({ follow, tail }, { signal }) {
      for await (const line of read(kernel, tail ? 0 : -1, follow, signal)) {
        yield { bytes: encoder.encode(formatKernelLine(line)) };
      }
    },
    logsContainers: () => ({
      messages: [{ ids: ["controller-runtime", "kernel", ...boot.services.keys()].sort() }],
    }),
    logs: async function* (request, { signal }) {
      const { id, namespace, follow, tailLines } = request;
      if (namespace === "system" && id === "kernel") {
        for await (const line of read(kernel, tailLines, follow, signal)) {
          yield* chunks(formatKernelLine(line));
        }
        return;
      }
      const isService = namespace === "system" || id === "kubelet";
      const list = isService ? serviceLog(boot, id) : containerLog(boot, request);
      const journal = { list, changed: boot.core.changed };
      for await (const { output } of read(journal, tailLines, follow, signal)) {
        yield* chunks(`${output}\n`);
      }
    },
    events: async function* (request, { signal }) {
      const { history, changed } = boot.events;
      const tail = countTail(history(), request, boot.core.clock.nowMs());
      const events = read({ list: history, changed }, tail, true, signal);
      boot.followers++;
      try {
        // Clients wait for this empty event before they read any other.
        yield {};
        for await (const { id, actorId, data } of events) {
          if (data === undefined || ![actorId, ""].includes(request.withActorId)) continue;
          const typeUrl = data.typeUrl.replace(/^.*\//, "talos/runtime/");
          yield { id, actorId, data: { typeUrl, value: data.value } };
        }
      } finally {
        boot.followers--;
      }
    },
  };
}

type Log = () => readonly { readonly output: string }[];

/** A service's log has only the output of its process. State changes are in its events. */
function serviceLog(boot: Boot, id: string): Log {
  if (id === "controller-runtime") return () => boot.kubernetes.controllerLog;
  if (!boot.services.has(id)) throw new CodedError("unknown", `log "${id}" was not registered`);
  const error = id === "cri" ? sandboxError(boot.config?.documents ?? []) : undefined;
  const more = error ? [{ output: sandboxOutput(error, boot.core.clock.nowMs()) }] : [];
  return () => [...serviceHistory(boot, id).filter(({ output }) => output !== ""), ...more];
}

/** The log of a static pod's container, named `NAMESPACE/POD:CONTAINER` with an optional `:ID`. */
function containerLog(boot: Boot, { id, namespace, driver }: LogsRequest): Log {
  const { pods, fetchedManifests, kubeletSpec } = boot.kubernetes;
  const [podName, container, containerId = ""] = id.split(":");
  const name = container as PodName;
  const [pod, manifest] = [pods.get(name), fetchedManifests.get(name)];
  if (
    namespace !== "k8s.io" || driver !== ContainerDriver.CRI || !pod || !manifest ||
    podName !== `kube-system/${name}-${kubeletSpec?.nodeName}` || isPending(pod) ||
    !containerIdOf(pod).includes(containerId)
  ) throw new CodedError("unknown", `container "${id}" not found`);
  const [error, atMs] = [startErrorOf(boot, name, manifest), pod.startedMs ?? pod.createdMs];
  const output = error === undefined
    ? startOutput(name, versionOf(pod.image), atMs)
    : exitOutput(name, error, atMs);
  const lines = asContainerLog(output, atMs).split("\n").map((output) => ({ output }));
  return () => lines;
}

/** Yields the last `tail` entries (all if negative), and then new entries. */
function read<T>(
  { list, changed }: Journal<T>,
  tail: number,
  follow: boolean,
  signal: AbortSignal,
): AsyncIterable<T> {
  let last = tail < 0 ? undefined : list().at(-tail - 1);
  return (async function* () {
    for (;;) {
      const all = list();
      const unseen = all.slice(last === undefined ? 0 : all.indexOf(last) + 1);
      last = all.at(-1);
      yield* unseen;
      if (!follow) return;
      await changed.until(() => list().at(-1) !== last, signal);
    }
  })();
}

function countTail(
  history: readonly EventRequest[],
  { tailEvents, tailId, tailSeconds }: EventsRequest,
  nowMs: number,
): number {
  if ([tailEvents, tailId, tailSeconds].filter(Boolean).length > 1) {
    throw new CodedError("unknown", "only one kind of tail can be asked for");
  }
  if (tailId !== "") return history.filter(({ id }) => id > tailId).length;
  if (tailSeconds === 0) return tailEvents;
  return history.filter(({ id }) => secondsOfXid(id) >= nowMs / 1000 - tailSeconds).length;
}

function* chunks(text: string): Generator<{ bytes: Uint8Array }> {
  const bytes = encoder.encode(text);
  for (let at = 0; at < bytes.length; at += CHUNK_BYTES) {
    yield { bytes: bytes.subarray(at, at + CHUNK_BYTES) };
  }
}
