//! SASL authentication with SCRAM-SHA-512 (RFC 5802, KIP-84).

use std::io;
use std::num::NonZeroU32;
use std::sync::Arc;

use async_trait::async_trait;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use kafka_protocol::messages::{SaslAuthenticateRequest, SaslHandshakeRequest};
use ring::{digest, hmac, pbkdf2};

use sdtd_model::dialer::{BoxedStream, Dialer};
use sdtd_model::id::LoginName;

use crate::admin::DEFAULT_REQUEST_TIMEOUT;
use crate::wire::{BrokerConnection, BrokerError, Result, check_error_code, to_str_bytes};

/// The name of the SASL mechanism.
pub(super) const MECHANISM: &str = "SCRAM-SHA-512";
/// The PBKDF2 iterations for new passwords: the minimum that brokers accept.
pub(super) const ITERATIONS: NonZeroU32 = NonZeroU32::new(4096).expect("it is not zero");
/// The maximum number of iterations that brokers accept.
const MAX_ITERATIONS: u32 = 16_384;

/// Derives SCRAM's salted password with PBKDF2-HMAC-SHA-512; brokers get it instead of the
/// password.
pub(super) fn salt_password(password: &str, salt: &[u8], iterations: NonZeroU32) -> [u8; 64] {
    let mut salted = [0; 64];
    pbkdf2::derive(
        pbkdf2::PBKDF2_HMAC_SHA512,
        iterations,
        salt,
        password.as_bytes(),
        &mut salted,
    );
    salted
}

/// A dialer that wraps another, and authenticates with SCRAM-SHA-512 on each broker connection that
/// it opens.
pub(super) struct LoginDialer {
    pub inner: Arc<dyn Dialer>,
    pub login: LoginName,
    pub password: String,
}

impl LoginDialer {
    /// Connects to a broker and authenticates.
    ///
    /// # Errors
    /// A refusal with `SASL_AUTHENTICATION_FAILED` for a wrong password, or
    /// [`BrokerError::Malformed`] if the broker does not prove that it knows the password too.
    pub async fn authenticate(&self, host: &str, port: u16) -> Result<BrokerConnection> {
        let mut connection =
            BrokerConnection::open(&*self.inner, host, port, DEFAULT_REQUEST_TIMEOUT).await?;
        let request = SaslHandshakeRequest::default().with_mechanism(to_str_bytes(MECHANISM));
        let handshake = connection.send(&request, DEFAULT_REQUEST_TIMEOUT).await?;
        check_error_code(MECHANISM, handshake.error_code, None)?;

        let nonce = uuid::Uuid::new_v4().simple().to_string();
        let challenge = self
            .send_step(&mut connection, format!("n,,n={},r={nonce}", self.login))
            .await?;
        if let Some((proof, expected)) = self.respond_to_challenge(&nonce, &challenge)
            && self.send_step(&mut connection, proof).await? == expected
        {
            return Ok(connection);
        }
        Err(BrokerError::Malformed {
            addr: connection.address().to_owned(),
            api: "SaslAuthenticate",
            detail: "it does not prove that the broker knows the password".to_owned(),
        })
    }

    async fn send_step(
        &self,
        connection: &mut BrokerConnection,
        message: String,
    ) -> Result<String> {
        let request = SaslAuthenticateRequest::default().with_auth_bytes(message.into());
        let response = connection.send(&request, DEFAULT_REQUEST_TIMEOUT).await?;
        check_error_code(
            format!("login {}", self.login),
            response.error_code,
            response.error_message.as_deref(),
        )?;
        Ok(String::from_utf8_lossy(&response.auth_bytes).into_owned())
    }

    /// Returns the client's proof and the signature that the broker must reply with; `None` for an
    /// invalid challenge.
    fn respond_to_challenge(&self, own_nonce: &str, challenge: &str) -> Option<(String, String)> {
        let [nonce, salt, iterations] = ["r=", "s=", "i="]
            .map(|key| challenge.split(',').find_map(|part| part.strip_prefix(key)));
        let nonce = nonce.filter(|nonce| nonce.starts_with(own_nonce))?;
        let iterations = iterations?
            .parse()
            .ok()
            .filter(|rounds| (ITERATIONS.get()..=MAX_ITERATIONS).contains(rounds))?;

        let salted = salt_password(
            &self.password,
            &BASE64.decode(salt?).ok()?,
            NonZeroU32::new(iterations)?,
        );
        let transcript = format!(
            "n={},r={own_nonce},{challenge},c=biws,r={nonce}",
            self.login
        );

        let client_key = sign_text(&salted, "Client Key");
        let signature = sign_text(
            digest::digest(&digest::SHA512, &client_key).as_ref(),
            &transcript,
        );
        let proof: Vec<u8> = client_key
            .iter()
            .zip(signature)
            .map(|(key, signature)| key ^ signature)
            .collect();

        let server_signature = sign_text(&sign_text(&salted, "Server Key"), &transcript);
        Some((
            format!("c=biws,r={nonce},p={}", BASE64.encode(proof)),
            format!("v={}", BASE64.encode(server_signature)),
        ))
    }
}

fn sign_text(key: &[u8], text: &str) -> Vec<u8> {
    hmac::sign(&hmac::Key::new(hmac::HMAC_SHA512, key), text.as_bytes())
        .as_ref()
        .to_vec()
}

#[async_trait]
impl Dialer for LoginDialer {
    async fn dial(&self, host: &str, port: u16) -> io::Result<BoxedStream> {
        let connection = self
            .authenticate(host, port)
            .await
            .map_err(io::Error::other)?;
        Ok(connection.into_stream())
    }

    fn patience(&self) -> u32 {
        self.inner.patience()
    }
}
