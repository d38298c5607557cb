// SPDX-License-Identifier: AGPL-3.0-or-later

/** The result of validating a join token. @module */

interface TokenLabels {
  /** The labels that a new machine gets from its token. */
  readonly labels?: Readonly<Record<string, string>>;
}

/** The result of validating the presented join token. */
export type TokenVerdict =
  | TokenLabels & { readonly kind: "plain" }
  | TokenLabels & {
    readonly kind: "provider";
    readonly providerId: string;
    readonly requestId: string;
  }
  | {
    readonly kind: "invalid";
    readonly reason: string;
    /**
     * The server issued the token, but it is revoked, expired, deleted, used up or for other
     * machines.
     */
    readonly hasEnded?: boolean;
    /** The machine presented no join token, as one does that boots an installed image. */
    readonly isMissing?: boolean;
  };
