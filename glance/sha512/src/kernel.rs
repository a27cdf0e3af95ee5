//! SHA-512's block function (FIPS 180-4, 6.4.2).
//!
//! A round computes a new `e` and a new `a` with the same kinds of operations. Here both share one register, and `a` lags by two
//! rounds, so that neither half waits for the other's result:
//!
//! ```text
//! lower half   e[t+1] = Σ1(e[t])   + Ch(e[t], e[t-1], e[t-2])    + a[t-3] + e[t-3] + word[t]
//! upper half   a[t-1] = Σ0(a[t-2]) + Maj(a[t-2], a[t-3], a[t-4]) + e[t-1] - a[t-5]
//! ```
//! The message schedules of four blocks are computed together, interleaved with the rounds of the previous four. The crate's only
//! unsafe call is in [`compress`].

/// What SHA-512 knows of the blocks so far.
pub(crate) type State = [u64; 8];

/// What it takes at once.
pub(crate) type Block = [u8; 128];

/// Takes the next blocks.
pub(crate) fn compress(state: &mut State, blocks: &[Block]) {
    #[cfg(target_arch = "x86_64")]
    if is_x86_feature_detected!("avx2") && is_x86_feature_detected!("avx512f") && is_x86_feature_detected!("avx512vl") {
        let (groups, rest) = blocks.as_chunks();
        #[expect(unsafe_code, reason = "the compiler cannot know which processor runs this")]
        // SAFETY: the function needs nothing but its instructions, which the processor has said that it has.
        unsafe {
            x86_64::compress(state, groups);
        }
        return sha2::block_api::compress512(state, rest);
    }
    sha2::block_api::compress512(state, blocks);
}

#[cfg(target_arch = "x86_64")]
mod x86_64 {
    use std::arch::x86_64::{
        __m128i, __m256i, __mmask8, _MM_HINT_T0, _mm_add_epi64, _mm_extract_epi64, _mm_mask_add_epi64,
        _mm_mask_blend_epi64, _mm_prefetch, _mm_rorv_epi64, _mm_set_epi64x, _mm_set1_epi64x, _mm_setzero_si128,
        _mm_shuffle_epi32, _mm_sub_epi64, _mm_ternarylogic_epi64, _mm256_add_epi64, _mm256_extract_epi64,
        _mm256_ror_epi64, _mm256_set1_epi64x, _mm256_setr_epi64x, _mm256_setzero_si256, _mm256_srli_epi64,
        _mm256_ternarylogic_epi64,
    };

    use super::{Block, State};

    const ROUNDS: usize = 80;
    /// Blocks whose words are computed together.
    const GROUP: usize = 4;
    /// A group is fetched from memory so many groups before its turn.
    const FETCHED_AHEAD: usize = 4;
    const CACHE_LINE_BYTES: usize = 64;

    /// The numbers that the rounds add (FIPS 180-4, 4.2.3).
    #[rustfmt::skip]
    const ROOTS: [u64; ROUNDS] = [
        0x428a_2f98_d728_ae22, 0x7137_4491_23ef_65cd, 0xb5c0_fbcf_ec4d_3b2f, 0xe9b5_dba5_8189_dbbc,
        0x3956_c25b_f348_b538, 0x59f1_11f1_b605_d019, 0x923f_82a4_af19_4f9b, 0xab1c_5ed5_da6d_8118,
        0xd807_aa98_a303_0242, 0x1283_5b01_4570_6fbe, 0x2431_85be_4ee4_b28c, 0x550c_7dc3_d5ff_b4e2,
        0x72be_5d74_f27b_896f, 0x80de_b1fe_3b16_96b1, 0x9bdc_06a7_25c7_1235, 0xc19b_f174_cf69_2694,
        0xe49b_69c1_9ef1_4ad2, 0xefbe_4786_384f_25e3, 0x0fc1_9dc6_8b8c_d5b5, 0x240c_a1cc_77ac_9c65,
        0x2de9_2c6f_592b_0275, 0x4a74_84aa_6ea6_e483, 0x5cb0_a9dc_bd41_fbd4, 0x76f9_88da_8311_53b5,
        0x983e_5152_ee66_dfab, 0xa831_c66d_2db4_3210, 0xb003_27c8_98fb_213f, 0xbf59_7fc7_beef_0ee4,
        0xc6e0_0bf3_3da8_8fc2, 0xd5a7_9147_930a_a725, 0x06ca_6351_e003_826f, 0x1429_2967_0a0e_6e70,
        0x27b7_0a85_46d2_2ffc, 0x2e1b_2138_5c26_c926, 0x4d2c_6dfc_5ac4_2aed, 0x5338_0d13_9d95_b3df,
        0x650a_7354_8baf_63de, 0x766a_0abb_3c77_b2a8, 0x81c2_c92e_47ed_aee6, 0x9272_2c85_1482_353b,
        0xa2bf_e8a1_4cf1_0364, 0xa81a_664b_bc42_3001, 0xc24b_8b70_d0f8_9791, 0xc76c_51a3_0654_be30,
        0xd192_e819_d6ef_5218, 0xd699_0624_5565_a910, 0xf40e_3585_5771_202a, 0x106a_a070_32bb_d1b8,
        0x19a4_c116_b8d2_d0c8, 0x1e37_6c08_5141_ab53, 0x2748_774c_df8e_eb99, 0x34b0_bcb5_e19b_48a8,
        0x391c_0cb3_c5c9_5a63, 0x4ed8_aa4a_e341_8acb, 0x5b9c_ca4f_7763_e373, 0x682e_6ff3_d6b2_b8a3,
        0x748f_82ee_5def_b2fc, 0x78a5_636f_4317_2f60, 0x84c8_7814_a1f0_ab72, 0x8cc7_0208_1a64_39ec,
        0x90be_fffa_2363_1e28, 0xa450_6ceb_de82_bde9, 0xbef9_a3f7_b2c6_7915, 0xc671_78f2_e372_532b,
        0xca27_3ece_ea26_619c, 0xd186_b8c7_21c0_c207, 0xeada_7dd6_cde0_eb1e, 0xf57d_4f7f_ee6e_d178,
        0x06f0_67aa_7217_6fba, 0x0a63_7dc5_a2c8_98a6, 0x113f_9804_bef9_0dae, 0x1b71_0b35_131c_471b,
        0x28db_77f5_2304_7d84, 0x32ca_ab7b_40c7_2493, 0x3c9e_be0a_15c9_bebc, 0x431d_67c4_9c10_0d4c,
        0x4cc5_d4be_cb3e_42b6, 0x597f_299c_fc65_7e2a, 0x5fcb_6fab_3ad6_faec, 0x6c44_198c_4a47_5817,
    ];

    // Truth tables of three inputs.
    const XOR: i32 = 0x96;
    const CHOICE: i32 = 0xca;
    /// `first | second & third`
    const OR_WHERE: i32 = 0xf8;
    /// `first & (second | !third)`
    const AND_WHERE: i32 = 0xd0;

    /// The results of the last four rounds, the newest first.
    type Window = [__m128i; 4];

    /// The words of a group's blocks.
    struct Schedule {
        words: [__m256i; ROUNDS],
        /// Each with its round's number added.
        sums: [[u64; GROUP]; ROUNDS],
    }

    /// What tells the halves of a register apart.
    #[derive(Clone, Copy)]
    struct Halves {
        lower: __mmask8,
        upper_bits: __m128i,
    }

    #[target_feature(enable = "avx2,avx512f,avx512vl")]
    pub(super) fn compress(state: &mut State, groups: &[[Block; GROUP]]) {
        let Some(first) = groups.first() else { return };
        let empty = || Schedule {
            words: [_mm256_setzero_si256(); ROUNDS],
            sums: [[0; GROUP]; ROUNDS],
        };
        let (mut schedule, mut ahead) = (&mut empty(), &mut empty());
        (0..ROUNDS).for_each(|round| schedule.fill(first, round));
        // Of halves that it knows the compiler makes slower shuffles.
        let halves = std::hint::black_box(Halves {
            lower: 0b01,
            upper_bits: pair(0, u64::MAX),
        });
        for (at, group) in groups.iter().enumerate() {
            let far = groups.get(at + FETCHED_AHEAD).unwrap_or(group);
            for line in far.as_flattened().chunks(CACHE_LINE_BYTES) {
                _mm_prefetch::<_MM_HINT_T0>(line.as_ptr().cast());
            }
            let next = groups.get(at + 1).unwrap_or(group);
            #[expect(clippy::needless_range_loop, reason = "it indexes the sums of each round")]
            for block in 0..GROUP {
                let word = |round: usize| schedule.sums[round][block];
                let between = |step: usize| ahead.fill(next, block * (ROUNDS / GROUP) + step);
                rounds(state, halves, word, between);
            }
            std::mem::swap(&mut schedule, &mut ahead);
        }
    }

    /// One block. `between` is called after every [`GROUP`] rounds.
    #[inline]
    #[target_feature(enable = "avx2,avx512f,avx512vl")]
    fn rounds(state: &mut State, halves: Halves, word: impl Fn(usize) -> u64, mut between: impl FnMut(usize)) {
        let [a, b, c, d, e, f, g, h] = *state;
        let mut window = [pair(e, c), pair(f, d), pair(g, 0), pair(h, 0)];
        // The upper half begins two rounds later: until then it is given.
        for (at, given) in [b, a].into_iter().enumerate() {
            window = round(window, word(at), halves);
            window[0] = _mm_mask_blend_epi64(0b10, window[0], pair(0, given));
        }
        for at in 2..GROUP {
            window = round(window, word(at), halves);
        }
        between(0);
        for step in 1..ROUNDS / GROUP {
            for at in 0..GROUP {
                window = round(window, word(GROUP * step + at), halves);
            }
            between(step);
        }
        let e_to_h = window.map(|both| _mm_extract_epi64::<0>(both));
        let window = round(round(window, 0, halves), 0, halves);
        let a_to_d = window.map(|both| _mm_extract_epi64::<1>(both));
        for (before, more) in state.iter_mut().zip([a_to_d, e_to_h].as_flattened()) {
            *before = before.wrapping_add(more.cast_unsigned());
        }
    }

    #[inline]
    #[target_feature(enable = "avx2,avx512f,avx512vl")]
    fn round([x, y, z, oldest]: Window, word: u64, halves: Halves) -> Window {
        let negated = _mm_sub_epi64(_mm_setzero_si128(), oldest);
        let own = _mm_mask_add_epi64(negated, halves.lower, oldest, _mm_set1_epi64x(word.cast_signed()));
        let known = _mm_add_epi64(own, _mm_shuffle_epi32::<0b0100_1110>(y));
        // Maj(x, y, z) is Ch(x, y | z, y & z).
        let chosen = _mm_ternarylogic_epi64::<CHOICE>(
            x,
            _mm_ternarylogic_epi64::<OR_WHERE>(y, z, halves.upper_bits),
            _mm_ternarylogic_epi64::<AND_WHERE>(z, y, halves.upper_bits),
        );
        let sigma = _mm_ternarylogic_epi64::<XOR>(
            _mm_rorv_epi64(x, pair(14, 28)),
            _mm_rorv_epi64(x, pair(18, 34)),
            _mm_rorv_epi64(x, pair(41, 39)),
        );
        [_mm_add_epi64(_mm_add_epi64(known, chosen), sigma), x, y, z]
    }

    #[inline]
    #[target_feature(enable = "avx2")]
    fn pair(lower: u64, upper: u64) -> __m128i {
        _mm_set_epi64x(upper.cast_signed(), lower.cast_signed())
    }

    impl Schedule {
        /// Computes the words of one round; those of the rounds before it are there.
        #[inline]
        #[target_feature(enable = "avx2,avx512f,avx512vl")]
        fn fill(&mut self, group: &[Block; GROUP], round: usize) {
            let words = &mut self.words;
            words[round] = if round < 16 {
                let read = |block: usize| i64::from_be_bytes(group[block].as_chunks().0[round]);
                _mm256_setr_epi64x(read(0), read(1), read(2), read(3))
            } else {
                let plain = _mm256_add_epi64(words[round - 16], words[round - 7]);
                let early = _mm256_add_epi64(plain, mixed::<1, 8, 7>(words[round - 15]));
                _mm256_add_epi64(early, mixed::<19, 61, 6>(words[round - 2]))
            };
            let sums = _mm256_add_epi64(words[round], _mm256_set1_epi64x(ROOTS[round].cast_signed()));
            let sums = [
                _mm256_extract_epi64::<0>(sums),
                _mm256_extract_epi64::<1>(sums),
                _mm256_extract_epi64::<2>(sums),
                _mm256_extract_epi64::<3>(sums),
            ];
            self.sums[round] = sums.map(i64::cast_unsigned);
        }
    }

    /// σ0 and σ1.
    #[inline]
    #[target_feature(enable = "avx2,avx512f,avx512vl")]
    fn mixed<const TURN_1: i32, const TURN_2: i32, const SHIFT: i32>(words: __m256i) -> __m256i {
        _mm256_ternarylogic_epi64::<XOR>(
            _mm256_ror_epi64::<TURN_1>(words),
            _mm256_ror_epi64::<TURN_2>(words),
            _mm256_srli_epi64::<SHIFT>(words),
        )
    }
}
