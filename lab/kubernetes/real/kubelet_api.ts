// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The kubelet API that a real API server calls for logs, exec, port forwarding and metrics. One
 * loopback port serves all nodes of a cluster.
 *
 * @module
 */

import type { ByteStream } from "../../../lib/rpc/stream/stream.ts";
import { listenTcp } from "../../../lib/rpc/stream/tcp.ts";
import { wrapTlsServer } from "../../../lib/rpc/stream/tls.ts";
import type { CertificateAndKey } from "../../../talos/config/secrets/pki.ts";
import { answerLog } from "../container_log.ts";
import { type HttpReply, type HttpUpgrade, serveHttp } from "../http.ts";
import { failure, notFound } from "../messages.ts";
import type { NodeTable } from "../node_table.ts";
import { type Container, type Containers, httpAnswer, runCommand } from "./container.ts";
import { answerMetrics, METRICS_PATH } from "./metrics.ts";
import { serveSpdy, type SpdyStream } from "./spdy.ts";

export interface KubeletApiOptions {
  /** The CA that must have signed client certificates. */
  readonly authority: CertificateAndKey;
  readonly certificate: CertificateAndKey;
  readonly containers: Containers;
  readonly nodes: NodeTable;
}

/** Serves until it is disposed. */
export function serveKubeletApi(
  options: KubeletApiOptions,
): { readonly port: number } & AsyncDisposable {
  const { authority, certificate: { crt: cert, key } } = options;
  const tls = {
    cert,
    key,
    ca: authority.crt,
    requestClientCert: "require",
    alpn: ["http/1.1"],
  } as const;
  const listener = listenTcp({ hostname: "127.0.0.1", port: 0 });
  const open = new Map<ByteStream, Promise<unknown>>();
  const accepting = (async () => {
    for await (const { stream } of listener) {
      const served = wrapTlsServer(stream, tls).then(
        (secure) => serveHttp(secure, ({ target }) => answer(target, options)),
        () => stream.close(),
      );
      open.set(stream, served.finally(() => open.delete(stream)));
    }
  })();
  return {
    port: listener.port,
    [Symbol.asyncDispose]: async () => {
      listener.close();
      await accepting;
      for (const stream of open.keys()) stream.close();
      await Promise.all(open.values());
    },
  };
}

function answer(target: string, { containers, nodes }: KubeletApiOptions): HttpReply | HttpUpgrade {
  const { pathname, searchParams: query } = new URL(target, "https://localhost");
  if (pathname.startsWith(METRICS_PATH)) {
    if (query.get("labelSelector")) {
      return failure(400, "BadRequest", "emulated metrics have no label selectors");
    }
    return answerMetrics(pathname.slice(METRICS_PATH.length), nodes, containers);
  }
  const [, action, namespace, pod, name] = pathname.split("/");
  const key = `${namespace}/${pod}`;
  const ofPod = containers.get(key);
  if (action === "portForward" && ofPod !== undefined) return forwardPorts(ofPod);
  const container = ofPod?.find((each) => each.name === name);
  if (container === undefined) return notFound();
  if (action === "exec") return execute(container, query);
  return action === "containerLogs"
    ? answerLog(container, query, () => containers.has(key))
    : notFound();
}

function toSpdy(protocol: string, onStream: (stream: SpdyStream) => Promise<void>): HttpUpgrade {
  return {
    headers: { upgrade: "SPDY/3.1", "x-stream-protocol-version": protocol },
    speak: (connection) => serveSpdy(connection, onStream),
  };
}

/** The client opens a stream for the result and one for each flag; then the command runs. */
function execute(container: Container, query: URLSearchParams): HttpUpgrade {
  const flags = ["input", "output", query.get("tty") === "1" ? "tty" : "error"];
  const expected = 1 + flags.filter((flag) => query.get(flag) === "1").length;
  const streams = new Map<string | undefined, SpdyStream>();
  return toSpdy("v4.channel.k8s.io", async (stream) => {
    streams.set(stream.headers.get("streamtype"), stream);
    if (streams.size !== expected) return;
    const code = await runCommand(container, query.getAll("command"), {
      input: streams.get("stdin")?.input ?? [],
      output: async (content) => await streams.get("stdout")?.write(content),
      error: async (text) => await (streams.get("stderr") ?? streams.get("stdout"))?.write(text),
    });
    const details = { causes: [{ reason: "ExitCode", message: String(code) }] };
    const result = code === 0
      ? { status: "Success" }
      : { status: "Failure", reason: "NonZeroExitCode", details };
    await streams.get("error")?.write(JSON.stringify(result));
    for (const each of streams.values()) await each.end();
  });
}

/** Each forwarded connection is two streams: one for its error, one for its data. */
function forwardPorts(containers: readonly Container[]): HttpUpgrade {
  return toSpdy("portforward.k8s.io", async ({ headers, input, write, end }) => {
    const port = Number(headers.get("port"));
    const container = containers.find(({ ports }) => ports.includes(port));
    if (headers.get("streamtype") === "error") {
      if (container === undefined) await write(`no container of the pod declares port ${port}`);
    } else if (container !== undefined) {
      await input.getReader().read();
      await write(httpAnswer(container, port));
    }
    await end();
  });
}
