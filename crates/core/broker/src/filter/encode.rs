//! The encoding of predicates: `version 1 | node`. Each node is a code followed by its parts.

use super::limits::{ExceededLimit, PredicateSize};
use super::{
    Arithmetic, Comparison, FilterLimits, HeaderMatch, HeaderRule, Literal, Operand, Predicate,
    TextComparison,
};
use crate::bytes::{ByteReader, ByteWriter, Undecodable};

const VERSION: u8 = 1;

impl Predicate {
    pub fn encode(&self, out: &mut Vec<u8>) {
        out.put_u8(VERSION);
        put_predicate(out, self);
    }

    /// Decodes a predicate and rejects extra bytes.
    pub fn decode(bytes: &[u8], limits: FilterLimits) -> Result<Predicate, Undecodable> {
        let mut decoder = PredicateDecoder {
            reader: ByteReader::new(bytes),
            size: PredicateSize::new(limits),
        };
        if decoder.reader.u8()? != VERSION {
            return Err(Undecodable("filter version"));
        }
        let predicate = decoder.predicate(1)?;
        if decoder.reader.is_empty() {
            Ok(predicate)
        } else {
            Err(Undecodable("filter end"))
        }
    }
}

fn put_predicate(out: &mut Vec<u8>, predicate: &Predicate) {
    match predicate {
        Predicate::Constant(truth) => {
            out.put_u8(1);
            out.put_u8(truth.map_or(2, u8::from));
        }
        Predicate::Not(inner) => {
            out.put_u8(2);
            put_predicate(out, inner);
        }
        Predicate::And(parts) => put_parts(out, 3, parts),
        Predicate::Or(parts) => put_parts(out, 4, parts),
        Predicate::Compare {
            left,
            comparison,
            right,
            text_comparison: texts,
        } => {
            match texts {
                TextComparison::Strict => out.put_u8(5),
                TextComparison::Converted => out.extend([11, 1]),
                TextComparison::NumericOnly => out.extend([11, 2]),
                TextComparison::Standard => out.extend([11, 3]),
            }
            out.put_u8(match comparison {
                Comparison::Equal => 1,
                Comparison::NotEqual => 2,
                Comparison::Less => 3,
                Comparison::LessOrEqual => 4,
                Comparison::Greater => 5,
                Comparison::GreaterOrEqual => 6,
            });
            put_operand(out, left);
            put_operand(out, right);
        }
        Predicate::Holds(operand) => {
            out.put_u8(6);
            put_operand(out, operand);
        }
        Predicate::Like {
            operand,
            pattern,
            escape,
        } => {
            out.put_u8(7);
            put_operand(out, operand);
            out.put_str(pattern);
            out.put_option(*escape, |out, escape| out.put_number(u64::from(escape)));
        }
        Predicate::In { operand, texts } => {
            out.put_u8(8);
            put_operand(out, operand);
            out.put_number(texts.count() as u64);
            texts.iter().for_each(|text| out.put_str(text));
        }
        Predicate::IsUnknown(operand) => {
            out.put_u8(9);
            put_operand(out, operand);
        }
        Predicate::Headers { rule, criteria } => {
            out.put_u8(10);
            out.put_u8(match rule {
                HeaderRule::All => 1,
                HeaderRule::Any => 2,
            });
            out.put_number(criteria.len() as u64);
            for criterion in criteria {
                out.put_str(&criterion.name);
                out.put_option(criterion.value.as_ref(), put_literal);
            }
        }
    }
}

fn put_parts(out: &mut Vec<u8>, code: u8, parts: &[Predicate]) {
    out.put_u8(code);
    out.put_number(parts.len() as u64);
    parts.iter().for_each(|part| put_predicate(out, part));
}

fn put_operand(out: &mut Vec<u8>, operand: &Operand) {
    match operand {
        Operand::Literal(literal) => {
            out.put_u8(1);
            put_literal(out, literal);
        }
        Operand::Property(name) => {
            out.put_u8(2);
            out.put_str(name);
        }
        Operand::PropertyText(name) => {
            out.put_u8(6);
            out.put_str(name);
        }
        Operand::Truth(predicate) => {
            out.put_u8(3);
            put_predicate(out, predicate);
        }
        Operand::Negate(inner) => {
            out.put_u8(4);
            put_operand(out, inner);
        }
        Operand::OnlyText(inner) => {
            out.put_u8(8);
            put_operand(out, inner);
        }
        Operand::Now => out.put_u8(9),
        Operand::Arithmetic {
            left,
            operator,
            right,
        }
        | Operand::Numeric {
            left,
            operator,
            right,
        } => {
            let is_numeric = matches!(operand, Operand::Numeric { .. });
            out.put_u8(if is_numeric { 7 } else { 5 });
            out.put_u8(match operator {
                Arithmetic::Add => 1,
                Arithmetic::Subtract => 2,
                Arithmetic::Multiply => 3,
                Arithmetic::Divide => 4,
                Arithmetic::Remainder => 5,
            });
            put_operand(out, left);
            put_operand(out, right);
        }
    }
}

fn put_literal(out: &mut Vec<u8>, literal: &Literal) {
    match literal {
        Literal::Null => out.put_u8(1),
        Literal::Bool(value) => {
            out.put_u8(2);
            out.put_flag(*value);
        }
        Literal::Int(value) => {
            out.put_u8(3);
            out.put_signed(i64::from(*value));
        }
        Literal::Long(value) => {
            out.put_u8(4);
            out.put_signed(*value);
        }
        Literal::Double(value) => {
            out.put_u8(5);
            out.extend_from_slice(&value.to_bits().to_le_bytes());
        }
        Literal::Text(value) => {
            out.put_u8(6);
            out.put_str(value);
        }
        Literal::Bytes(value) => {
            out.put_u8(7);
            out.put_bytes(value);
        }
        Literal::Structure(value) => {
            out.put_u8(8);
            out.put_bytes(value);
        }
    }
}

impl From<ExceededLimit> for Undecodable {
    fn from(over: ExceededLimit) -> Undecodable {
        match over {
            ExceededLimit::Nodes => Undecodable("filter nodes"),
            ExceededLimit::Depth => Undecodable("filter depth"),
        }
    }
}

struct PredicateDecoder<'a> {
    reader: ByteReader<'a>,
    size: PredicateSize,
}

impl PredicateDecoder<'_> {
    fn predicate(&mut self, depth: usize) -> Result<Predicate, Undecodable> {
        self.size.add(1, depth)?;
        match self.reader.u8()? {
            1 => Ok(Predicate::Constant(match self.reader.u8()? {
                0 => Some(false),
                1 => Some(true),
                2 => None,
                _ => return Err(Undecodable("filter constant")),
            })),
            2 => Ok(Predicate::Not(Box::new(self.predicate(depth + 1)?))),
            3 => Ok(Predicate::And(self.parts(depth)?)),
            4 => Ok(Predicate::Or(self.parts(depth)?)),
            5 => self.comparison(TextComparison::Strict, depth),
            6 => Ok(Predicate::Holds(self.operand(depth + 1)?)),
            7 => {
                let operand = self.operand(depth + 1)?;
                let pattern = self.reader.str()?.into();
                let escape = self.reader.option(|reader| {
                    char::from_u32(reader.u32()?).ok_or(Undecodable("filter escape"))
                })?;
                Ok(Predicate::Like {
                    operand,
                    pattern,
                    escape,
                })
            }
            8 => {
                let operand = self.operand(depth + 1)?;
                let count = self.reader.count()?;
                self.size.add(count, depth)?;
                let texts = (0..count)
                    .map(|_| self.reader.str())
                    .collect::<Result<_, _>>()?;
                Ok(Predicate::In { operand, texts })
            }
            9 => Ok(Predicate::IsUnknown(self.operand(depth + 1)?)),
            10 => {
                let rule = match self.reader.u8()? {
                    1 => HeaderRule::All,
                    2 => HeaderRule::Any,
                    _ => return Err(Undecodable("filter header rule")),
                };
                let count = self.reader.count()?;
                self.size.add(count, depth)?;
                let criteria = (0..count)
                    .map(|_| self.criterion())
                    .collect::<Result<_, _>>()?;
                Ok(Predicate::Headers { rule, criteria })
            }
            11 => {
                let texts = match self.reader.u8()? {
                    1 => TextComparison::Converted,
                    2 => TextComparison::NumericOnly,
                    3 => TextComparison::Standard,
                    _ => return Err(Undecodable("filter texts")),
                };
                self.comparison(texts, depth)
            }
            _ => Err(Undecodable("filter predicate")),
        }
    }

    fn comparison(
        &mut self,
        texts: TextComparison,
        depth: usize,
    ) -> Result<Predicate, Undecodable> {
        let comparison = match self.reader.u8()? {
            1 => Comparison::Equal,
            2 => Comparison::NotEqual,
            3 => Comparison::Less,
            4 => Comparison::LessOrEqual,
            5 => Comparison::Greater,
            6 => Comparison::GreaterOrEqual,
            _ => return Err(Undecodable("filter comparison")),
        };
        Ok(Predicate::Compare {
            left: self.operand(depth + 1)?,
            comparison,
            right: self.operand(depth + 1)?,
            text_comparison: texts,
        })
    }

    fn parts(&mut self, depth: usize) -> Result<Vec<Predicate>, Undecodable> {
        let count = self.reader.count()?;
        (0..count).map(|_| self.predicate(depth + 1)).collect()
    }

    fn criterion(&mut self) -> Result<HeaderMatch, Undecodable> {
        let name = self.reader.str()?.into();
        let value = self.reader.option(literal)?;
        Ok(HeaderMatch { name, value })
    }

    fn operand(&mut self, depth: usize) -> Result<Operand, Undecodable> {
        self.size.add(1, depth)?;
        match self.reader.u8()? {
            1 => Ok(Operand::Literal(literal(&mut self.reader)?)),
            2 => Ok(Operand::Property(self.reader.str()?.into())),
            3 => Ok(Operand::Truth(Box::new(self.predicate(depth + 1)?))),
            4 => Ok(Operand::Negate(Box::new(self.operand(depth + 1)?))),
            code @ (5 | 7) => {
                let operator = match self.reader.u8()? {
                    1 => Arithmetic::Add,
                    2 => Arithmetic::Subtract,
                    3 => Arithmetic::Multiply,
                    4 => Arithmetic::Divide,
                    5 => Arithmetic::Remainder,
                    _ => return Err(Undecodable("filter operator")),
                };
                let left = Box::new(self.operand(depth + 1)?);
                let right = Box::new(self.operand(depth + 1)?);
                Ok(match code {
                    5 => Operand::Arithmetic {
                        left,
                        operator,
                        right,
                    },
                    _ => Operand::Numeric {
                        left,
                        operator,
                        right,
                    },
                })
            }
            6 => Ok(Operand::PropertyText(self.reader.str()?.into())),
            8 => Ok(Operand::OnlyText(Box::new(self.operand(depth + 1)?))),
            9 => Ok(Operand::Now),
            _ => Err(Undecodable("filter operand")),
        }
    }
}

fn literal(reader: &mut ByteReader<'_>) -> Result<Literal, Undecodable> {
    Ok(match reader.u8()? {
        1 => Literal::Null,
        2 => Literal::Bool(reader.flag()?),
        3 => {
            let value = reader.signed()?;
            Literal::Int(i32::try_from(value).map_err(|_| Undecodable("filter int"))?)
        }
        4 => Literal::Long(reader.signed()?),
        5 => {
            let bytes = reader
                .take(8)?
                .try_into()
                .map_err(|_| Undecodable("filter double"))?;
            Literal::Double(f64::from_bits(u64::from_le_bytes(bytes)))
        }
        6 => Literal::Text(reader.str()?.into()),
        7 => Literal::Bytes(reader.bytes()?.into()),
        8 => Literal::Structure(reader.bytes()?.into()),
        _ => return Err(Undecodable("filter literal")),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A predicate that contains every kind of node.
    fn whole() -> Predicate {
        let p = Operand::property;
        let literal = Operand::Literal;
        Predicate::Or(vec![
            Predicate::Constant(None).negated(),
            Predicate::compare(
                Operand::arithmetic(
                    Operand::Negate(Box::new(p("a"))),
                    Arithmetic::Remainder,
                    literal(Literal::Double(1.5)),
                ),
                Comparison::LessOrEqual,
                literal(Literal::Long(-3)),
            ),
            Predicate::Holds(Operand::Truth(Box::new(Predicate::And(vec![])))),
            Predicate::Like {
                operand: p("b"),
                pattern: "x!%".into(),
                escape: Some('!'),
            },
            Predicate::In {
                operand: p("c"),
                texts: ["r", ""].into_iter().collect(),
            },
            Predicate::IsUnknown(literal(Literal::Null)),
            Predicate::Headers {
                rule: HeaderRule::Any,
                criteria: vec![
                    HeaderMatch {
                        name: "h".into(),
                        value: None,
                    },
                    HeaderMatch {
                        name: "i".into(),
                        value: Some(Literal::Bool(true)),
                    },
                    HeaderMatch {
                        name: "j".into(),
                        value: Some(Literal::Bytes([0, 255].into())),
                    },
                    HeaderMatch {
                        name: "k".into(),
                        value: Some(Literal::Int(-1)),
                    },
                    HeaderMatch {
                        name: "l".into(),
                        value: Some(Literal::Text("é".into())),
                    },
                ],
            },
            Predicate::Compare {
                left: Operand::PropertyText("t".into()),
                comparison: Comparison::Equal,
                right: literal(Literal::Int(1)),
                text_comparison: TextComparison::Converted,
            },
            Predicate::Compare {
                left: p("u"),
                comparison: Comparison::Less,
                right: literal(Literal::Int(1)),
                text_comparison: TextComparison::NumericOnly,
            },
        ])
    }

    const GOLDEN: &str = "0104090201020504050504020161010500000000000\
        0f83f0104050603030007020162037821250121080201630201720009010\
        10a02050168000169010201016a01070200ff016b010301016c010602c3a9\
        0b01010601740103020b0203020175010302";

    fn hex(bytes: &[u8]) -> String {
        bytes.iter().map(|byte| format!("{byte:02x}")).collect()
    }

    #[test]
    fn the_bytes_stay_the_same() {
        let mut bytes = Vec::new();
        whole().encode(&mut bytes);
        assert_eq!(hex(&bytes), GOLDEN);
        assert_eq!(Predicate::decode(&bytes, FilterLimits::STORED), Ok(whole()));
    }

    #[test]
    fn a_predicate_of_wrong_length_is_undecodable() {
        let mut bytes = Vec::new();
        whole().encode(&mut bytes);
        for end in 0..bytes.len() {
            assert!(
                Predicate::decode(&bytes[..end], FilterLimits::STORED).is_err(),
                "cut at {end}"
            );
        }
        bytes.push(0);
        assert_eq!(
            Predicate::decode(&bytes, FilterLimits::STORED),
            Err(Undecodable("filter end"))
        );
    }

    #[test]
    fn malicious_bytes_exceed_the_limits() {
        let mut deep = vec![VERSION];
        deep.extend(std::iter::repeat_n(2, 1_000_000));
        assert_eq!(
            Predicate::decode(&deep, FilterLimits::STORED),
            Err(Undecodable("filter depth"))
        );
        let mut wide = vec![VERSION, 3];
        wide.put_number(5000);
        wide.extend(std::iter::repeat_n([1, 1], 5000).flatten());
        assert_eq!(
            Predicate::decode(&wide, FilterLimits::STORED),
            Err(Undecodable("filter nodes"))
        );
    }
}
