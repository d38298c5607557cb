// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the API server and the credentials of a kubeconfig's current context. @module */

import { Buffer } from "node:buffer";
import { isIP } from "node:net";
import { dirname, resolve } from "node:path";
import { asText, asTree, asTrees, type Tree, valueAt } from "../../adapters/kubernetes/objects.ts";
import { readText } from "../input_file.ts";
import { type KubernetesAccess } from "../ctl/adoption/kubernetes_client.ts";
import { readDecrypted } from "../sops.ts";
import { CodedError, codeOf } from "../../lib/base/errors.ts";
import { parseDocuments } from "../../talos/config/documents.ts";

function parseKubeconfig(text: string, file: string): Tree {
  try {
    return asTree(parseDocuments(text)[0]?.value);
  } catch (cause) {
    if (codeOf(cause) !== "invalidArgument") throw cause;
    throw new CodedError("invalidArgument", `Cannot read the kubeconfig "${file}"`, { cause });
  }
}

/** @throws CodedError if the context is incomplete, or needs another program. */
export async function readKubernetesAccess(file: string): Promise<KubernetesAccess> {
  const unusable = (reason: string) =>
    new CodedError("invalidArgument", `Cannot use "${file}": ${reason}`);
  const root = parseKubeconfig(await readDecrypted(file), file);
  const entry = (kind: string, name: unknown): Tree =>
    asTree(valueAt(asTrees(root[`${kind}s`]).find((each) => each.name === name), kind));
  const readBeside = (path: unknown) => path ? readText(resolve(dirname(file), asText(path))) : "";
  const pem = (owner: Tree, field: string): string =>
    Buffer.from(asText(owner[`${field}-data`]), "base64").toString() || readBeside(owner[field]);

  const context = entry("context", root["current-context"]);
  const [cluster, user] = [entry("cluster", context.cluster), entry("user", context.user)];
  const url = URL.parse(asText(cluster.server));
  if (url?.protocol !== "https:") {
    throw unusable("it is no kubeconfig whose current context has an https server");
  }
  const ca = pem(cluster, "certificate-authority");
  const [cert, key] = [pem(user, "client-certificate"), pem(user, "client-key")];
  const token = (asText(user.token) || readBeside(user.tokenFile)).trim();
  const hasCertificate = cert !== "" && key !== "";
  if (!hasCertificate && token === "") {
    throw unusable(
      'its user has neither a client certificate nor a token, and credential plugins are not run; get a token with "kubectl create token"',
    );
  }
  const host = url.hostname.replace(/^\[|\]$/g, "");
  const name = asText(cluster["tls-server-name"]) || host;
  return {
    host,
    port: Number(url.port || 443),
    prefix: url.pathname.replace(/\/$/, ""),
    headers: token === "" ? {} : { authorization: `Bearer ${token}` },
    tls: {
      ...ca !== "" && { ca },
      ...hasCertificate && { cert, key },
      ...isIP(name) === 0 ? { serverName: name } : { verifyAddress: name },
      insecure: cluster["insecure-skip-tls-verify"] === true,
    },
  };
}
