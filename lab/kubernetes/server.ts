// SPDX-License-Identifier: AGPL-3.0-or-later

/** Serves one client connection of the emulated Kubernetes API. @module */

import type { X509Certificate } from "node:crypto";
import { isIssuedBy } from "../../lib/rpc/stream/client_certificate.ts";
import type { ByteStream } from "../../lib/rpc/stream/stream.ts";
import { wrapTlsServer } from "../../lib/rpc/stream/tls.ts";
import type { CertificateAndKey } from "../../talos/config/secrets/pki.ts";
import { answerExec } from "./exec_socket.ts";
import { serveHttp } from "./http.ts";
import { answerKubernetes, type KubernetesState } from "./api.ts";
import { failure, type KubernetesInterceptor, type KubernetesUser } from "./messages.ts";

export interface KubernetesServerOptions {
  readonly certificate: CertificateAndKey;
  /** The CA of client certificates, PEM. */
  readonly authority: string;
  readonly state: KubernetesState;
  readonly intercept?: KubernetesInterceptor;
  readonly onRequest?: (method: string) => void;
}

/** Serves a connection until either side ends it. Never rejects. */
export async function serveKubernetes(
  stream: ByteStream,
  { certificate, authority, state, intercept, onRequest }: KubernetesServerOptions,
): Promise<void> {
  try {
    const secure = await wrapTlsServer(stream, {
      cert: certificate.crt,
      key: certificate.key,
      ca: authority,
      requestClientCert: "request",
      alpn: ["http/1.1"],
    });
    const user = userOf(secure.peerCertificate, authority, state.nowMs());
    await serveHttp(secure, ({ method, target, headers, body }) => {
      onRequest?.(method);
      const [path = "/", query = ""] = target.split("?", 2);
      const name = headers.get("impersonate-user");
      if (name !== undefined && user?.groups.includes("system:masters") === false) {
        return failure(403, "Forbidden", `User "${user.name}" cannot impersonate resource "users"`);
      }
      const groups = headers.get("impersonate-group")?.split("\n") ?? [];
      const request = {
        method,
        path,
        query: new URLSearchParams(query),
        user: user && name !== undefined ? { name, groups } : user,
        wantsTable: headers.get("accept")?.includes("as=Table") ?? false,
        body,
      };
      const next = () => answerKubernetes(request, state);
      const reply = intercept?.(request, next) ?? next();
      if (reply.status === 101) return answerExec(headers, reply);
      const seconds = request.query.has("watch") ? Number(request.query.get("timeoutSeconds")) : 0;
      return {
        ...reply,
        ...seconds > 0 && { endsAfterMs: 1_000 * seconds },
        mayCompress: headers.get("accept-encoding")?.includes("gzip") ?? false,
      };
    }, () => state.nowMs());
  } catch {
    // The TLS layer has already reported a failed handshake to the client.
    stream.close();
  }
}

/** The user in a client certificate. Without one from the cluster's CA, it is unauthenticated. */
function userOf(
  certificate: X509Certificate | undefined,
  authority: string,
  nowMs: number,
): KubernetesUser | undefined {
  if (certificate === undefined || !isIssuedBy(certificate, authority, nowMs)) return undefined;
  const parts = certificate.subject.split(/\n|\+/).map((part) => part.trim());
  const valuesOf = (key: string): string[] =>
    parts.filter((part) => part.startsWith(`${key}=`)).map((part) => part.slice(key.length + 1));
  return { name: valuesOf("CN")[0] ?? "", groups: valuesOf("O") };
}
