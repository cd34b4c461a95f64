//! The frames of SASL (part 5, section 5.3). `Debug` shows passwords: do not log them.

use crate::{Amqp10Malformed, FrameType, Symbol, Symbols, decode};

frame_bodies! {
    SaslBody("a SASL frame") {
        Mechanisms(SaslMechanisms<'a>) = SASL_MECHANISMS,
        Init(SaslInit<'a>) = SASL_INIT,
        Challenge(SaslChallenge<'a>) = SASL_CHALLENGE,
        Response(SaslResponse<'a>) = SASL_RESPONSE,
        Outcome(SaslOutcome<'a>) = SASL_OUTCOME,
    }
}

impl<'a> SaslBody<'a> {
    /// Reads the body of a frame.
    pub fn decode(body: &'a [u8]) -> Result<Self, Amqp10Malformed> {
        let (decoded, _) = Self::split(body, |_, rest| decode::expect_end(rest))?;
        Ok(decoded)
    }

    pub fn write_frame(&self, out: &mut Vec<u8>) {
        crate::write_frame(FrameType::Sasl, 0, out, |out| self.encode(out));
    }
}

composite! {
    SaslMechanisms<'a>(SASL_MECHANISMS, "sasl-mechanisms") {
        sasl_server_mechanisms: Symbols<'a>,
    }
}

composite! {
    SaslInit<'a>(SASL_INIT, "sasl-init") {
        mechanism: Symbol<'a>,
        initial_response: Option<&'a [u8]>,
        hostname: Option<&'a str>,
    }
}

composite! {
    SaslChallenge<'a>(SASL_CHALLENGE, "sasl-challenge") {
        challenge: &'a [u8],
    }
}

composite! {
    SaslResponse<'a>(SASL_RESPONSE, "sasl-response") {
        response: &'a [u8],
    }
}

composite! {
    SaslOutcome<'a>(SASL_OUTCOME, "sasl-outcome") {
        code: SaslCode,
        additional_data: Option<&'a [u8]>,
    }
}

choice! {
    SaslCode: u8 {
        Ok = 0,
        #[default]
        Auth = 1,
        Sys = 2,
        SysPerm = 3,
        SysTemp = 4,
    }
}
