//! MD5's block function for eight streams at a time: each has one 32-bit lane of every 256-bit register.
//!
//! The code is the same for AVX2 and for AVX-512VL. The latter rotates in one instruction, and the compiler finds its ternary
//! logic instructions by itself. All unsafe calls of this crate are here, behind [`Kernel::compress`].

/// Streams that one call takes.
pub(crate) const LANES: usize = 8;

/// What MD5 knows of the blocks so far.
pub(crate) type State = [u32; 4];

/// What MD5 takes at once.
pub(crate) type Block = [u8; 64];

type Compress = unsafe fn(&mut [State; LANES], &[&[Block]; LANES]);

/// A block function that this processor has the instructions for: only [`Self::available`] makes one.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Kernel {
    compress: Compress,
}

impl Kernel {
    /// Those for this processor, the fastest first.
    pub(crate) fn available() -> impl Iterator<Item = Self> {
        found().into_iter().flatten().map(|compress| Self { compress })
    }

    /// Takes as many blocks of each stream as the shortest one has.
    pub(crate) fn compress(self, states: &mut [State; LANES], blocks: &[&[Block]; LANES]) {
        #[expect(unsafe_code, reason = "the compiler cannot know which processor runs this")]
        // SAFETY: the function needs nothing but its instructions, and `available` has asked the processor for them.
        unsafe {
            (self.compress)(states, blocks);
        }
    }
}

#[cfg(not(target_arch = "x86_64"))]
fn found() -> [Option<Compress>; 0] {
    []
}

#[cfg(target_arch = "x86_64")]
fn found() -> [Option<Compress>; 2] {
    let avx2 = is_x86_feature_detected!("avx2");
    let avx512 = avx2 && is_x86_feature_detected!("avx512f") && is_x86_feature_detected!("avx512vl");
    [
        avx512.then_some(x86_64::compress_avx512 as Compress),
        avx2.then_some(x86_64::compress_avx2 as Compress),
    ]
}

#[cfg(target_arch = "x86_64")]
mod x86_64 {
    use std::arch::x86_64::{
        __m256i, _mm256_add_epi32, _mm256_and_si256, _mm256_andnot_si256, _mm256_extract_epi32, _mm256_or_si256,
        _mm256_permute2x128_si256, _mm256_rol_epi32, _mm256_set1_epi32, _mm256_setr_epi32, _mm256_setr_epi64x,
        _mm256_slli_epi32, _mm256_srli_epi32, _mm256_unpackhi_epi32, _mm256_unpackhi_epi64, _mm256_unpacklo_epi32,
        _mm256_unpacklo_epi64, _mm256_xor_si256,
    };

    use super::{Block, LANES, State};

    /// The numbers that the steps add, by round (RFC 1321, 3.4).
    #[rustfmt::skip]
    const SINES: [[u32; 16]; 4] = [
        [
            0xd76a_a478, 0xe8c7_b756, 0x2420_70db, 0xc1bd_ceee, 0xf57c_0faf, 0x4787_c62a, 0xa830_4613, 0xfd46_9501,
            0x6980_98d8, 0x8b44_f7af, 0xffff_5bb1, 0x895c_d7be, 0x6b90_1122, 0xfd98_7193, 0xa679_438e, 0x49b4_0821,
        ],
        [
            0xf61e_2562, 0xc040_b340, 0x265e_5a51, 0xe9b6_c7aa, 0xd62f_105d, 0x0244_1453, 0xd8a1_e681, 0xe7d3_fbc8,
            0x21e1_cde6, 0xc337_07d6, 0xf4d5_0d87, 0x455a_14ed, 0xa9e3_e905, 0xfcef_a3f8, 0x676f_02d9, 0x8d2a_4c8a,
        ],
        [
            0xfffa_3942, 0x8771_f681, 0x6d9d_6122, 0xfde5_380c, 0xa4be_ea44, 0x4bde_cfa9, 0xf6bb_4b60, 0xbebf_bc70,
            0x289b_7ec6, 0xeaa1_27fa, 0xd4ef_3085, 0x0488_1d05, 0xd9d4_d039, 0xe6db_99e5, 0x1fa2_7cf8, 0xc4ac_5665,
        ],
        [
            0xf429_2244, 0x432a_ff97, 0xab94_23a7, 0xfc93_a039, 0x655b_59c3, 0x8f0c_cc92, 0xffef_f47d, 0x8584_5dd1,
            0x6fa8_7e4f, 0xfe2c_e6e0, 0xa301_4314, 0x4e08_11a1, 0xf753_7e82, 0xbd3a_f235, 0x2ad7_d2bb, 0xeb86_d391,
        ],
    ];

    #[inline]
    #[target_feature(enable = "avx2")]
    fn mix_1(b: __m256i, c: __m256i, d: __m256i) -> __m256i {
        _mm256_xor_si256(d, _mm256_and_si256(b, _mm256_xor_si256(c, d)))
    }

    /// The two halves have no bit in common, so that they may be added. `b` comes last, and here it passes through least.
    #[inline]
    #[target_feature(enable = "avx2")]
    fn mix_2(b: __m256i, c: __m256i, d: __m256i) -> __m256i {
        _mm256_add_epi32(_mm256_andnot_si256(d, c), _mm256_and_si256(b, d))
    }

    #[inline]
    #[target_feature(enable = "avx2")]
    fn mix_3(b: __m256i, c: __m256i, d: __m256i) -> __m256i {
        _mm256_xor_si256(b, _mm256_xor_si256(c, d))
    }

    #[inline]
    #[target_feature(enable = "avx2")]
    fn mix_4(b: __m256i, c: __m256i, d: __m256i) -> __m256i {
        let not_d = _mm256_xor_si256(d, _mm256_set1_epi32(-1));
        _mm256_xor_si256(c, _mm256_or_si256(b, not_d))
    }

    /// The bytes in two parts of eight words.
    #[inline]
    #[target_feature(enable = "avx2")]
    fn load(block: &Block) -> [__m256i; 2] {
        let (longs, _) = block.as_chunks::<8>();
        let long = |at: usize| i64::from_le_bytes(longs[at]);
        [
            _mm256_setr_epi64x(long(0), long(1), long(2), long(3)),
            _mm256_setr_epi64x(long(4), long(5), long(6), long(7)),
        ]
    }

    /// Of eight streams' eight words the first words, the second words, and so on.
    #[inline]
    #[target_feature(enable = "avx2")]
    fn transposed(rows: [__m256i; 8]) -> [__m256i; 8] {
        let [r0, r1, r2, r3, r4, r5, r6, r7] = rows;
        let (p0, p1) = (_mm256_unpacklo_epi32(r0, r1), _mm256_unpackhi_epi32(r0, r1));
        let (p2, p3) = (_mm256_unpacklo_epi32(r2, r3), _mm256_unpackhi_epi32(r2, r3));
        let (p4, p5) = (_mm256_unpacklo_epi32(r4, r5), _mm256_unpackhi_epi32(r4, r5));
        let (p6, p7) = (_mm256_unpacklo_epi32(r6, r7), _mm256_unpackhi_epi32(r6, r7));
        let (q0, q1) = (_mm256_unpacklo_epi64(p0, p2), _mm256_unpackhi_epi64(p0, p2));
        let (q2, q3) = (_mm256_unpacklo_epi64(p1, p3), _mm256_unpackhi_epi64(p1, p3));
        let (q4, q5) = (_mm256_unpacklo_epi64(p4, p6), _mm256_unpackhi_epi64(p4, p6));
        let (q6, q7) = (_mm256_unpacklo_epi64(p5, p7), _mm256_unpackhi_epi64(p5, p7));
        [
            _mm256_permute2x128_si256::<0x20>(q0, q4),
            _mm256_permute2x128_si256::<0x20>(q1, q5),
            _mm256_permute2x128_si256::<0x20>(q2, q6),
            _mm256_permute2x128_si256::<0x20>(q3, q7),
            _mm256_permute2x128_si256::<0x31>(q0, q4),
            _mm256_permute2x128_si256::<0x31>(q1, q5),
            _mm256_permute2x128_si256::<0x31>(q2, q6),
            _mm256_permute2x128_si256::<0x31>(q3, q7),
        ]
    }

    /// The sixteen words of every stream's block `at`.
    #[inline]
    #[target_feature(enable = "avx2")]
    fn words(blocks: &[&[Block]; LANES], at: usize) -> [__m256i; 16] {
        let mut halves = [[_mm256_set1_epi32(0); 8]; 2];
        for (lane, blocks) in blocks.iter().enumerate() {
            [halves[0][lane], halves[1][lane]] = load(&blocks[at]);
        }
        let mut words = [_mm256_set1_epi32(0); 16];
        words[..8].copy_from_slice(&transposed(halves[0]));
        words[8..].copy_from_slice(&transposed(halves[1]));
        words
    }

    /// The same word of all streams' states.
    #[inline]
    #[target_feature(enable = "avx2")]
    fn gathered(states: &[State; LANES], word: usize) -> __m256i {
        let [s0, s1, s2, s3, s4, s5, s6, s7] = states.map(|state| state[word].cast_signed());
        _mm256_setr_epi32(s0, s1, s2, s3, s4, s5, s6, s7)
    }

    #[inline]
    #[target_feature(enable = "avx2")]
    fn scattered(states: &mut [State; LANES], word: usize, all: __m256i) {
        let lanes = [
            _mm256_extract_epi32::<0>(all),
            _mm256_extract_epi32::<1>(all),
            _mm256_extract_epi32::<2>(all),
            _mm256_extract_epi32::<3>(all),
            _mm256_extract_epi32::<4>(all),
            _mm256_extract_epi32::<5>(all),
            _mm256_extract_epi32::<6>(all),
            _mm256_extract_epi32::<7>(all),
        ];
        for (state, lane) in states.iter_mut().zip(lanes) {
            state[word] = lane.cast_unsigned();
        }
    }

    /// `sum`, its bits turned to the left, and `b`. The halves are added one by one: a fifth faster than joined first.
    #[inline]
    #[target_feature(enable = "avx2")]
    fn turned_avx2<const LEFT: i32, const RIGHT: i32>(b: __m256i, sum: __m256i) -> __m256i {
        let upper = _mm256_add_epi32(b, _mm256_slli_epi32::<LEFT>(sum));
        _mm256_add_epi32(upper, _mm256_srli_epi32::<RIGHT>(sum))
    }

    #[inline]
    #[target_feature(enable = "avx2,avx512f,avx512vl")]
    fn turned_avx512<const LEFT: i32, const RIGHT: i32>(b: __m256i, sum: __m256i) -> __m256i {
        _mm256_add_epi32(b, _mm256_rol_epi32::<LEFT>(sum))
    }

    macro_rules! step {
        ($turned:ident, $mix:ident, $a:ident, $b:ident, $c:ident, $d:ident, $word:expr, $sine:expr, $left:literal) => {
            let known = _mm256_add_epi32(
                $a,
                _mm256_add_epi32($word, _mm256_set1_epi32($sine.cast_signed())),
            );
            let sum = _mm256_add_epi32(known, $mix($b, $c, $d));
            $a = $turned::<$left, { 32 - $left }>($b, sum);
        };
    }

    /// Sixteen steps, which take every `$stride`th word from `$first` on. They are written out: the compiler keeps a loop,
    /// which costs a third of the speed.
    macro_rules! round {
        (
            $turned:ident, $mix:ident, $sines:expr, $words:ident from $first:literal by $stride:literal,
            $state:tt, $left:tt
        ) => {
            let word = |step: usize| $words[($first + $stride * step) % 16];
            let sine = |step: usize| $sines[step];
            four_steps!($turned, $mix, word, sine, 0, $state, $left);
            four_steps!($turned, $mix, word, sine, 4, $state, $left);
            four_steps!($turned, $mix, word, sine, 8, $state, $left);
            four_steps!($turned, $mix, word, sine, 12, $state, $left);
        };
    }

    macro_rules! four_steps {
        (
            $turned:ident, $mix:ident, $word:ident, $sine:ident, $step:literal,
            [$a:ident, $b:ident, $c:ident, $d:ident], [$left_1:literal, $left_2:literal, $left_3:literal, $left_4:literal]
        ) => {
            step!($turned, $mix, $a, $b, $c, $d, $word($step), $sine($step), $left_1);
            step!(
                $turned,
                $mix,
                $d,
                $a,
                $b,
                $c,
                $word($step + 1),
                $sine($step + 1),
                $left_2
            );
            step!(
                $turned,
                $mix,
                $c,
                $d,
                $a,
                $b,
                $word($step + 2),
                $sine($step + 2),
                $left_3
            );
            step!(
                $turned,
                $mix,
                $b,
                $c,
                $d,
                $a,
                $word($step + 3),
                $sine($step + 3),
                $left_4
            );
        };
    }

    macro_rules! compress {
        ($name:ident, $features:literal, $turned:ident) => {
            #[target_feature(enable = $features)]
            pub(super) fn $name(states: &mut [State; LANES], blocks: &[&[Block]; LANES]) {
                let mut all = [0, 1, 2, 3].map(|word| gathered(states, word));
                let count = blocks.iter().map(|blocks| blocks.len()).min().unwrap_or(0);
                // Numbers that the compiler knows it adds last, where the next step waits for one addition more.
                let sines = std::hint::black_box(&SINES);
                for at in 0..count {
                    let words = words(blocks, at);
                    let [mut a, mut b, mut c, mut d] = all;
                    round!($turned, mix_1, sines[0], words from 0 by 1, [a, b, c, d], [7, 12, 17, 22]);
                    round!($turned, mix_2, sines[1], words from 1 by 5, [a, b, c, d], [5, 9, 14, 20]);
                    round!($turned, mix_3, sines[2], words from 5 by 3, [a, b, c, d], [4, 11, 16, 23]);
                    round!($turned, mix_4, sines[3], words from 0 by 7, [a, b, c, d], [6, 10, 15, 21]);
                    all = [
                        _mm256_add_epi32(all[0], a),
                        _mm256_add_epi32(all[1], b),
                        _mm256_add_epi32(all[2], c),
                        _mm256_add_epi32(all[3], d),
                    ];
                }
                for (word, all) in all.into_iter().enumerate() {
                    scattered(states, word, all);
                }
            }
        };
    }

    compress!(compress_avx2, "avx2", turned_avx2);
    compress!(compress_avx512, "avx2,avx512f,avx512vl", turned_avx512);
}
