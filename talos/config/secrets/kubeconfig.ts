// SPDX-License-Identifier: AGPL-3.0-or-later

/** Builds a kubeconfig for one cluster and one user. @module */

import { pemToBase64 } from "./pem.ts";
import type { CertificateAndKey } from "./pki.ts";
import { writeYaml, type YamlValue } from "../../../lib/lang/yaml/write.ts";

/** How the user authenticates. */
export type KubeUser =
  | { readonly kind: "certificate"; readonly client: CertificateAndKey }
  | { readonly kind: "token"; readonly token: string }
  /** `kubectl` asks an OIDC issuer for a token each time. */
  | {
    readonly kind: "oidc";
    readonly issuerUrl: string;
    /** The cluster's name at the issuer, if it differs from `clusterName`. */
    readonly cluster?: string;
    /** The version of the ExecCredential. The default is `v1beta1`, which every plugin writes. */
    readonly execVersion?: "v1" | "v1beta1";
    readonly extraArgs?: readonly string[];
  };

/** Parts of a configuration with one cluster and one user. */
export interface KubeconfigInput {
  readonly clusterName: string;
  /** URL of the Kubernetes API. */
  readonly server: string;
  /**
   * The trusted CA certificates, as PEM; absent if the server's certificate is publicly trusted.
   */
  readonly ca?: string;
  /** Name of user and context; `admin@<cluster>` unless said otherwise. */
  readonly contextName?: string;
  /** The user name, if it differs from the context name. */
  readonly userName?: string;
  readonly user: KubeUser;
}

/** Writes a configuration with its one context selected. */
export function writeKubeconfig(input: KubeconfigInput): string {
  const { clusterName, server, ca, user, contextName = `admin@${clusterName}` } = input;
  const { userName = contextName } = input;
  return writeYaml({
    apiVersion: "v1",
    kind: "Config",
    clusters: [{
      name: clusterName,
      cluster: {
        server,
        "certificate-authority-data": ca === undefined ? undefined : pemToBase64(ca),
      },
    }],
    users: [{ name: userName, user: storedUser(user, clusterName) }],
    contexts: [{
      name: contextName,
      context: { cluster: clusterName, namespace: "default", user: userName },
    }],
    "current-context": contextName,
  });
}

function storedUser(user: KubeUser, clusterName: string): YamlValue {
  switch (user.kind) {
    case "certificate":
      return {
        "client-certificate-data": pemToBase64(user.client.crt),
        "client-key-data": pemToBase64(user.client.key),
      };
    case "token":
      return { token: user.token };
    case "oidc":
      return {
        exec: {
          apiVersion: `client.authentication.k8s.io/${user.execVersion ?? "v1beta1"}`,
          args: [
            "oidc-login",
            "get-token",
            `--oidc-issuer-url=${user.issuerUrl}`,
            "--oidc-client-id=native",
            `--oidc-extra-scope=cluster:${user.cluster ?? clusterName}`,
            ...user.extraArgs ?? [],
          ],
          command: "kubectl",
          env: null,
          interactiveMode: "IfAvailable",
          provideClusterInfo: false,
        },
      };
  }
}
