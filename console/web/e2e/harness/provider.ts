// The certified OpenID Connect provider `oidc-provider`, on loopback with a private CA. Its login form takes a subject.
import { generateKeyPairSync, randomUUID, sign } from "node:crypto";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:https";
import { join } from "node:path";
import Provider from "oidc-provider";
import { run } from "./programs";
import { newFolder } from "./settings";

const SECRET = "a secret: with/odd+signs%";
const CERTIFICATE =
  "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=provider -keyout key -out ca.crt -addext subjectAltName=IP:127.0.0.2 -addext basicConstraints=critical,CA:FALSE";

export async function startProvider(cluster, name = "corp") {
  const folder = newFolder();
  await run("openssl", CERTIFICATE.split(" "), { cwd: folder });
  const [key, ca, secret] = ["key", "ca.crt", "secret"].map((file) => join(folder, file));
  writeFileSync(secret, `${SECRET}\n`, { mode: 0o600 });
  // Another address than the console's is another site, as a real provider is.
  const server = createServer({ key: readFileSync(key), cert: readFileSync(ca) })
    .listen(0, "127.0.0.2")
    .unref();
  await once(server, "listening");
  const issuer = `https://127.0.0.2:${server.address().port}`;
  let [provider, signer, kid] = [];
  const self = {
    issuer,
    /** The arguments of `halo admin` that add it. The last two name its CA. */
    add: ["sso", "add", name, issuer, "--client-id", "halo", "--secret-file", secret, "--ca-file", ca],
    /** Claims by subject. */
    accounts: {},
    /** Changes the response of the token endpoint. */
    fault: undefined,
    /** The tokens of the last login. */
    issued: {},
    /** A token with claims that the provider would not issue. */
    token(claims) {
      const iat = Math.floor(Date.now() / 1000);
      const parts = [
        { alg: "RS256", kid },
        { iss: issuer, aud: "halo", iat, exp: iat + 900, ...claims },
      ];
      const signed = parts.map((part) => Buffer.from(JSON.stringify(part)).toString("base64url")).join(".");
      return `${signed}.${sign("sha256", Buffer.from(signed), signer).toString("base64url")}`;
    },
    rotate() {
      [signer, kid] = [generateKeyPairSync("rsa", { modulusLength: 2048 }).privateKey, randomUUID()];
      const resourceIndicators = {
        defaultResource: () => "urn:halo",
        useGrantedResource: () => true,
        getResourceServerInfo: () => ({ scope: "", audience: "halo", accessTokenFormat: "jwt" }),
      };
      provider = new Provider(issuer, {
        clients: [{ client_id: "halo", client_secret: SECRET, redirect_uris: [`${cluster.url}/sso/${name}`] }],
        jwks: { keys: [{ ...signer.export({ format: "jwk" }), kid }] },
        claims: { profile: ["preferred_username", "groups"], email: ["email", "email_verified"] },
        features: { devInteractions: { enabled: false }, resourceIndicators },
        pkce: { required: () => true },
        ttl: { AccessToken: 900, IdToken: 900, Interaction: 900, Session: 900, Grant: 900 },
        findAccount: (_, sub) => ({ accountId: sub, claims: () => ({ sub, ...self.accounts[sub] }) }),
        extraTokenClaims: (_, { accountId }) => self.accounts[accountId],
      });
      provider.use(async (context, next) => {
        await next();
        if (context.path !== "/token") return;
        self.issued = context.body;
        context.body = (await self.fault?.(context.body)) ?? context.body;
      });
    },
  };
  server.on("request", async (request, response) => {
    if (!request.url.startsWith("/interaction/")) return provider.callback()(request, response);
    const accountId = new URL(request.url, issuer).searchParams.get("subject");
    if (!accountId)
      return response
        .setHeader("content-type", "text/html")
        .end('<link rel="icon" href="data:,"><form><input name="subject" aria-label="Subject"></form>');
    const grant = new provider.Grant({ accountId, clientId: "halo" });
    grant.addOIDCScope("openid profile email");
    await provider.interactionFinished(request, response, { login: { accountId }, consent: { grantId: await grant.save() } });
  });
  self.rotate();
  return self;
}
