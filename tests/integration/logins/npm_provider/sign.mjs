// Usage: node sign.mjs ISSUER. Prints a key set, and a JWT for each of its keys, made by jose.
import { SignJWT, exportJWK, generateKeyPair } from "jose";

const keys = [];
const tokens = {};
for (const alg of ["RS256", "PS256", "ES256", "EdDSA"]) {
  const { publicKey, privateKey } = await generateKeyPair(alg);
  keys.push({ ...(await exportJWK(publicKey)), kid: alg, alg });
  tokens[alg] = await new SignJWT({})
    .setProtectedHeader({ alg, kid: alg })
    .setIssuer(process.argv[2])
    .setSubject("alice")
    .setAudience("weir")
    .setIssuedAt()
    .setExpirationTime("1h")
    .sign(privateKey);
}
console.log(JSON.stringify({ keys, tokens }));
