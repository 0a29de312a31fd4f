// Usage: node provider.mjs PORT CERTIFICATE KEY. Runs oidc-provider on loopback. The client
// "billing", with the secret "secret", gets JWTs for the audience "weir".
import { readFileSync } from "node:fs";
import { createServer } from "node:https";
import { exportJWK, generateKeyPair } from "jose";
import Provider from "oidc-provider";

const [port, certificate, key] = process.argv.slice(2);
const { privateKey } = await generateKeyPair("RS256", { extractable: true });
const provider = new Provider(`https://127.0.0.1:${port}`, {
  jwks: { keys: [await exportJWK(privateKey)] },
  clients: [
    {
      client_id: "billing",
      client_secret: "secret",
      grant_types: ["client_credentials"],
      redirect_uris: [],
      response_types: [],
    },
  ],
  features: {
    clientCredentials: { enabled: true },
    devInteractions: { enabled: false },
    resourceIndicators: {
      defaultResource: () => "urn:weir",
      getResourceServerInfo: () => ({
        audience: "weir",
        scope: "invoices reports",
        accessTokenFormat: "jwt",
      }),
    },
  },
  ttl: { ClientCredentials: 600 },
});
createServer({ cert: readFileSync(certificate), key: readFileSync(key) }, provider.callback()).listen(
  Number(port),
  "127.0.0.1",
  () => console.log("ready"),
);
