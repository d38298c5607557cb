// SPDX-License-Identifier: AGPL-3.0-or-later

/** Sends a message as a plain-text email over SMTP. @module */

import { once } from "node:events";
import { connect } from "node:net";
import { rootCertificates } from "node:tls";
import { promisify } from "node:util";
import MailComposer from "nodemailer/lib/mail-composer";
import SMTPConnection from "nodemailer/lib/smtp-connection";
import { CodedError } from "../../../lib/base/errors.ts";
import { type Delivery, hostOf } from "./delivery.ts";
import { linkOf, textOf, titleOf } from "./text.ts";

const MAX_TEXT_LENGTH = 100_000;

/** Sends the email. Returns a warning if the server refused some of the recipients. */
export async function sendEmail(
  delivery: Delivery,
  signal: AbortSignal,
): Promise<string | undefined> {
  const { settings: { ca, plaintext, from, to, username }, credentials: { url, secret } } =
    delivery;
  const content = await compose(delivery);
  const { protocol, port } = new URL(url);
  const secure = protocol === "smtps:";
  const address = {
    host: hostOf(url),
    port: Number(port) || (secure ? 465 : plaintext ? 25 : 587),
  };
  signal.throwIfAborted();
  // The library cannot abort an attempt while it connects, so it gets an open socket.
  const socket = connect(address);
  const failure = Promise.withResolvers<never>();
  failure.promise.catch(() => {});
  const step = <T>(work: Promise<T>): Promise<T> => Promise.race([work, failure.promise]);
  signal.addEventListener("abort", () => failure.reject(signal.reason), { once: true });
  socket.on("error", failure.reject);
  const connection = new SMTPConnection({
    ...address,
    connection: socket,
    secure,
    requireTLS: !plaintext,
    ignoreTLS: plaintext,
    tls: ca === "" ? {} : { ca: [...rootCertificates, ca] },
  });
  connection.on("error", failure.reject);
  connection.on("end", () => failure.reject(new Error("the server closed the connection")));
  try {
    await step(once(socket, "connect"));
    await step(promisify(connection.connect.bind(connection))());
    if (username !== "") {
      await step(promisify(connection.login.bind(connection))({ user: username, pass: secret }));
    }
    const sent = await step(promisify(connection.send.bind(connection))({ from, to }, content));
    connection.quit();
    return sent?.rejected.length ? `the server refused ${sent.rejected.join(", ")}` : undefined;
  } catch (error) {
    throw explain(error);
  } finally {
    connection.close();
    socket.destroy();
  }
}

function compose({ settings: { from, to }, message, serverUrl }: Delivery) {
  const { id, alerts, createdMs } = message;
  return new MailComposer({
    from: { name: "Batuta", address: from },
    to: to.map((address) => ({ name: "", address })),
    // Mail clients would decode `=?…?=` as an encoded word.
    subject: titleOf(alerts).replaceAll("=?", "= ?"),
    text: `${textOf(alerts, MAX_TEXT_LENGTH)}\n\n${linkOf(serverUrl, alerts)}\n`,
    messageId: `<${id}@${from.slice(from.lastIndexOf("@") + 1)}>`,
    date: new Date(createdMs),
    headers: { "Auto-Submitted": "auto-generated" },
  }).compile().build();
}

function explain(error: unknown): unknown {
  const { code, command, responseCode = 0, message = "" } = error as {
    readonly code?: string;
    readonly command?: string;
    readonly responseCode?: number;
    readonly message?: string;
  };
  // The server's answer to a login may repeat the encoded password.
  if (code === "EAUTH") {
    return new Error(`the server refused the user name or password (SMTP ${responseCode})`);
  }
  if (command === "STARTTLS" && responseCode >= 400) {
    return new Error(
      `the server refused STARTTLS (SMTP ${responseCode}); use smtps://, or the plaintext option for a local relay`,
    );
  }
  if (code !== "EMESSAGE" || responseCode < 500) return error;
  return new CodedError("unavailable", message, { details: { isRejected: true } });
}
